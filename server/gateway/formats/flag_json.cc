#include "server/gateway/formats/flag_json.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "fsm/text.h"
#include "server/base/append.h"
#include "server/base/flag_text.h"
#include "server/base/json_text.h"
#include "server/base/murmur3.h"

namespace cairn::server {
namespace {

// Each percentage hashes the key again, so this bounds the work of a request.
constexpr std::size_t targeting_key_bytes_max = 1024;
// A client's parser that overflowed its stack on one flag would lose all the others.
constexpr int flag_depth_max = 200;

// Takes a string, a punctuation mark or a word off the text; it is empty at the end. A strict
// parser would fail on the NaN, the huge numbers and the half surrogates that programs put in a
// context.
std::string_view take_json_token(std::string_view& text) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
    std::size_t size = 1;
    if (text.starts_with('"')) {
        while (size < text.size() && text[size] != '"') {
            size += text[size] == '\\' ? 2 : 1;
        }
        ++size;
    } else {
        size = std::max(size, text.find_first_of("{}[]:,\" \t\r\n"));
    }
    const std::string_view token = text.substr(0, size);
    text.remove_prefix(token.size());
    return token;
}

int depth_change_of(std::string_view token) {
    return token == "{" || token == "[" ? 1 : token == "}" || token == "]" ? -1 : 0;
}

bool is_flag_too_deep(std::string_view json) {
    int depth = 0;
    while (!json.empty() && depth <= flag_depth_max) {
        depth += depth_change_of(take_json_token(json));
    }
    return depth > flag_depth_max;
}

// Returns the text of a string or a number, and an empty one for null.
TargetingKey scalar_text_of(std::string_view token) {
    const auto json = nlohmann::json::parse(token, nullptr, false);
    if (json.is_string() || json.is_null()) {
        return json.is_null() ? "" : json.get<std::string>();
    }
    return json.is_number() ? TargetingKey(token) : std::nullopt;
}

bool is_json_name(std::string_view token, std::string_view name) {
    if (token.contains('\\')) {
        return scalar_text_of(token) == name;
    }
    return token.size() == name.size() + 2 && token.substr(1, name.size()) == name;
}

// This is flagd's `fractional` rule, so a flag can move to flagd and keep its users.
bool is_in_rollout(std::string_view key, std::string_view targeting_key, unsigned percent) {
    const std::uint64_t hash = murmur3_32(std::string(key).append(targeting_key));
    return ((hash * 100) >> 32) < percent;
}

}  // namespace

std::optional<FlagContext> parse_flag_context(std::string_view body) {
    FlagContext context;
    body = flag_text(body);
    if (body.empty() || body == "null") {
        return context;
    }
    std::string_view token = take_json_token(body);
    std::string_view name;  // the token before the last one
    bool is_in_context = false;
    int depth = token == "{" ? 1 : -1;
    while (depth > 0 && !body.empty()) {
        const std::string_view next = take_json_token(body);
        if (token == ":" && depth == 1) {
            is_in_context = is_json_name(name, "context");
            // PHP encodes an empty map as [].
            std::string_view rest = body;
            const bool is_empty_array = next == "[" && take_json_token(rest) == "]";
            if (is_in_context && next != "{" && next != "null" && !is_empty_array) {
                return std::nullopt;
            }
        } else if (token == ":" && depth == 2 && is_in_context &&
                   is_json_name(name, "targetingKey")) {
            context.targeting_key = scalar_text_of(next);
        }
        depth += depth_change_of(next);
        name = std::exchange(token, next);
    }
    return depth == 0 && body.empty() ? std::optional(std::move(context)) : std::nullopt;
}

std::optional<FlagError> append_flag(std::string_view key, std::string_view bytes,
                                     const FlagContext& context, std::string& out) {
    if (!fsm::is_valid_utf8(bytes) || !fsm::is_valid_utf8(key)) {
        return FlagError{"PARSE_ERROR", "The flag's name or value is not UTF-8 text."};
    }
    const std::string_view text = flag_text(bytes);
    std::string_view json;  // empty: the text is a string
    std::string_view rest = R"(,"reason":"STATIC","variant":"default"})";
    if (const std::optional<bool> setting = flag_switch(text)) {
        json = *setting ? "true" : "false";
    } else if (const std::optional<unsigned> percent = flag_percentage(text)) {
        bool is_on = *percent == 100;
        if (const TargetingKey& user = context.targeting_key; *percent % 100 != 0) {
            if (!user || user->size() > targeting_key_bytes_max) {
                return FlagError{
                    "INVALID_CONTEXT",
                    "targetingKey must be a number, or a string of at most 1024 bytes."};
            }
            if (user->empty()) {
                return FlagError{
                    "TARGETING_KEY_MISSING",
                    "The flag is a percentage; set targetingKey to the id of the user."};
            }
            is_on = is_in_rollout(key, *user, *percent);
        }
        json = is_on ? "true" : "false";
        rest = is_on ? R"(,"reason":"SPLIT","variant":"on"})"
                     : R"(,"reason":"SPLIT","variant":"off"})";
    } else if (text.substr(0, 1).find_first_of("\"{[-0123456789") == 0 &&
               !text.contains('\0') &&  // the parser would stop there
               nlohmann::json::accept(text)) {
        if (is_flag_too_deep(text)) {
            return FlagError{"PARSE_ERROR", "The flag is nested more than 200 levels deep."};
        }
        json = text;  // unchanged, because some providers tell 1 from 1.0
    }
    out += "{\"key\":";
    append_json_string(key, out);
    out += ",\"value\":";
    if (json.empty()) {
        append_json_string(text, out);
    }
    out.append(json).append(rest);
    return std::nullopt;
}

void append_flag_error(std::optional<std::string_view> key, const FlagError& error,
                       std::string& out) {
    out += '{';
    if (key) {
        out += "\"key\":";
        append_json_string(*key, out);
        out += ',';
    }
    append_all(out, R"("errorCode":")", error.code, R"(","errorDetails":)");
    append_json_string(error.details, out);
    out += '}';
}

void add_flag_error(std::optional<std::string_view> key, const FlagError& error,
                    std::string& problem) {
    std::string own;
    append_flag_error(key, error, own);
    nlohmann::ordered_json members = nlohmann::ordered_json::parse(problem);
    members.update(nlohmann::ordered_json::parse(own));
    problem = members.dump();
}

}  // namespace cairn::server
