#include "server/gateway/formats/flag_json.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include <nlohmann/json.hpp>

#include "fsm/text.h"
#include "server/base/append.h"
#include "server/base/json_text.h"
#include "server/base/murmur3.h"

namespace cairn::server {
namespace {

// Each percentage hashes the key again, so this bounds the work of a request.
constexpr std::size_t targeting_key_bytes_max = 1024;
// A client's parser that overflowed its stack on one flag would lose all the others.
constexpr std::size_t flag_depth_max = 200;

// A SAX handler for nlohmann::json that builds no tree. It checks the syntax, measures the depth,
// and finds context.targetingKey.
class FlagJsonScanner {
 public:
    // Returns whether the text is JSON. The parser ignores everything after a NUL.
    bool scan(std::string_view text) {
        return text.find('\0') == std::string_view::npos &&
               nlohmann::json::sax_parse(text.begin(), text.end(), this);
    }

    std::size_t deepest = 0;
    bool is_request = true;  // the body, its context and its targetingKey have the right types
    std::string targeting_key;

    bool null() { return expect(next_); }
    bool boolean(bool /*value*/) { return expect(Type::any); }
    bool number_integer(std::int64_t /*value*/) { return expect(Type::any); }
    bool number_unsigned(std::uint64_t /*value*/) { return expect(Type::any); }
    bool number_float(double /*value*/, const std::string& /*text*/) { return expect(Type::any); }
    bool binary(nlohmann::json::binary_t& /*value*/) { return expect(Type::any); }
    bool start_object(std::size_t /*size*/) { return begin(Type::object); }
    bool start_array(std::size_t /*size*/) { return begin(Type::any); }
    bool end_object() { return end_array(); }
    bool end_array() {
        --depth_;
        return true;
    }
    bool string(std::string& value) {
        if (next_ == Type::string) {
            targeting_key = std::move(value);
        }
        return expect(Type::string);
    }
    bool key(std::string_view name) {
        is_in_context_ = depth_ == 1 ? name == "context" : is_in_context_;
        if (is_in_context_ && depth_ == 1) {
            next_ = Type::object;
        } else if (is_in_context_ && depth_ == 2 && name == "targetingKey") {
            next_ = Type::string;
        }
        return true;
    }
    static bool parse_error(std::size_t /*position*/, const std::string& /*token*/,
                            const nlohmann::json::exception& /*error*/) {
        return false;
    }

 private:
    enum class Type : std::uint8_t { any, object, string };

    bool expect(Type found) {
        const Type wanted = std::exchange(next_, Type::any);
        is_request = is_request && (wanted == Type::any || wanted == found);
        return true;
    }
    bool begin(Type found) {
        deepest = std::max(deepest, ++depth_);
        return expect(found);
    }

    Type next_ = Type::object;  // the type that a request needs for the next value
    std::size_t depth_ = 0;
    bool is_in_context_ = false;
};

// Flags come from files too, which editors give a byte order mark and a final newline.
std::string_view flag_text(std::string_view bytes) {
    constexpr std::string_view mark = "\xef\xbb\xbf";
    constexpr std::string_view space = " \t\n\v\f\r";
    bytes.remove_prefix(bytes.starts_with(mark) ? mark.size() : 0);
    bytes.remove_prefix(std::min(bytes.find_first_not_of(space), bytes.size()));
    return bytes.substr(0, bytes.find_last_not_of(space) + 1);
}

std::optional<unsigned> flag_percentage(std::string_view text) {
    unsigned percent = 0;
    const bool is_valid =
        text.ends_with('%') &&
        std::from_chars(text.data(), text.data() + text.size(), percent).ec == std::errc() &&
        percent <= 100 && text == std::to_string(percent) + '%';
    return is_valid ? std::optional(percent) : std::nullopt;
}

// This is flagd's `fractional` rule, so a flag can move to flagd and keep its users.
bool is_in_rollout(std::string_view key, std::string_view targeting_key, unsigned percent) {
    const std::uint64_t hash = murmur3_32(std::string(key).append(targeting_key));
    return ((hash * 100) >> 32) < percent;
}

}  // namespace

std::optional<std::string> parse_targeting_key(std::string_view body) {
    FlagJsonScanner scanner;
    if (!body.empty() && (!scanner.scan(body) || !scanner.is_request)) {
        return std::nullopt;
    }
    return std::move(scanner.targeting_key);
}

std::optional<FlagError> append_flag(std::string_view key, std::string_view bytes,
                                     std::string_view targeting_key, std::string& out) {
    if (!fsm::is_valid_utf8(bytes) || !fsm::is_valid_utf8(key)) {
        return FlagError{"PARSE_ERROR", "The flag's name or value is not UTF-8 text."};
    }
    const std::string_view text = flag_text(bytes);
    std::string_view json;  // empty: the text is a string
    std::string_view rest = R"(,"reason":"STATIC","variant":"default"})";
    if (text == "true" || text == "True" || text == "TRUE") {
        json = "true";
    } else if (text == "false" || text == "False" || text == "FALSE") {
        json = "false";
    } else if (const std::optional<unsigned> percent = flag_percentage(text)) {
        if (targeting_key.empty()) {
            return FlagError{"TARGETING_KEY_MISSING",
                             "The flag is a percentage; set targetingKey to the id of the user."};
        }
        if (targeting_key.size() > targeting_key_bytes_max) {
            return FlagError{"INVALID_CONTEXT", "targetingKey must have at most 1024 bytes."};
        }
        const bool is_on = is_in_rollout(key, targeting_key, *percent);
        json = is_on ? "true" : "false";
        rest = is_on ? R"(,"reason":"SPLIT","variant":"on"})"
                     : R"(,"reason":"SPLIT","variant":"off"})";
    } else if (FlagJsonScanner scanner;
               text.substr(0, 1).find_first_of("\"{[-0123456789") == 0 && scanner.scan(text)) {
        if (scanner.deepest > flag_depth_max) {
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

}  // namespace cairn::server
