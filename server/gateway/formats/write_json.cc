#include "server/gateway/formats/write_json.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/find_byte.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/write_members.h"

namespace cairn::server {
namespace {

void skip_json_space(std::string_view& text) {
    const auto is_space = [](char c) { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; };
    text = {std::ranges::find_if_not(text, is_space), text.end()};
}

// Removes `token` and the white space after it from the front.
bool take(std::string_view& text, std::string_view token) {
    if (text.substr(0, token.size()) != token) {
        return false;
    }
    text.remove_prefix(token.size());
    skip_json_space(text);
    return true;
}

// Reads {"value":"text without escapes"} or {"value_base64":"…"}, the body of most writes, several
// times as fast as the parser. False if it is anything else, valid or not.
bool parse_plain_body(std::string_view body, std::string& value) {
    skip_json_space(body);
    const bool is_object = take(body, "{");
    const bool is_base64 = take(body, "\"value_base64\"");
    if (!is_object || (!is_base64 && !take(body, "\"value\"")) || !take(body, ":") ||
        body.empty() || body.front() != '"') {
        return false;
    }
    body.remove_prefix(1);
    const auto text = body.substr(0, find_byte(body, needs_json_escape));
    body.remove_prefix(text.size());
    if (!take(body, "\"") || !take(body, "}") || !body.empty()) {
        return false;
    }
    if (is_base64) {
        return decode_base64(text, value);
    }
    value = std::string(text);
    return fsm::is_valid_utf8(text);
}

// The same for {"add":1}.
std::optional<std::int64_t> parse_plain_add(std::string_view body) {
    if (!take(body, "{") || !take(body, "\"add\"") || !take(body, ":") || !body.ends_with('}') ||
        body.starts_with('0') || body.starts_with("-0")) {
        return std::nullopt;
    }
    return fsm::parse_counter(body.substr(0, body.size() - 1));
}

}  // namespace

std::optional<Problem> parse_put_body(std::string_view body, Put& result) {
    if (parse_plain_body(body, result.value)) {
        return std::nullopt;
    }
    if (body.empty()) {
        return invalid("The body is empty; send a JSON object such as {\"value\":\"text\"}.");
    }
    auto [json, fault, id] = parse_json_body(body, json_values_max, ValuePlace::body);
    WriteFields fields;
    std::optional<Problem> problem =
        fault.empty() ? take_members(json, member_tables::put_body, "The body", fields)
                      : invalid("The body " + fault + ".");
    if (problem && (problem->reason == Reason::unknown_member ||
                    (!json.contains("value") &&
                     (!json.contains("value_base64") || json["value_base64"].is_null())))) {
        problem->detail += " To store the whole body as the value, send it to /v1/raw/NAME.";
    }
    result = std::move(fields.put);
    return problem;
}

Result<Patch> parse_patch_body(std::string_view body) {
    if (const std::optional<std::int64_t> by = parse_plain_add(body)) {
        return Patch(Add{.addition = {*by}});
    }
    auto [json, fault, id] = parse_json_body(body);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    constexpr std::string_view forms = R"(The body must be {"ttl":"30s"} or {"add":1}.)";
    if (!json.is_object()) {
        return invalid(forms);
    }
    WriteFields fields;
    if (auto problem = take_members(json, member_tables::patch_body, "The body", fields)) {
        return std::move(*problem);
    }
    Put& put = fields.put;
    if (json.contains("add")) {
        return Patch(Add{{}, fields.addition, put.ttl_ns, put.prev_index, std::move(put.guard)});
    }
    if (!put.ttl_ns || json.size() != 1 + json.count("comment")) {
        return invalid(forms);
    }
    return Patch(Touch{.ttl_ns = *put.ttl_ns, .guard = std::move(put.guard)});
}

}  // namespace cairn::server
