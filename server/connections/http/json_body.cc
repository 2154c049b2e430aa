#include "server/connections/http/json_body.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include <google/protobuf/util/json_util.h>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/compact_json.h"
#include "server/base/duration.h"
#include "server/base/find_byte.h"
#include "server/connections/http/json_errors.h"

namespace cairn::server {
namespace {

constexpr std::size_t depth_max = 8;  // twice what any request needs

// protobuf accepts prev_index for prevIndex.
std::string json_name(std::string_view name) {
    std::string result;
    bool starts_word = false;
    for (const char c : name) {
        if (c != '_') {
            const bool is_lower = c >= 'a' && c <= 'z';
            result += starts_word && is_lower ? static_cast<char>(c - 'a' + 'A') : c;
        }
        starts_word = c == '_';
    }
    return result;
}

// A SAX handler for nlohmann::json, which names its functions. They return whether to go on.
class JsonReader {
 public:
    JsonReader(std::size_t values_max, ValuePlace place) : values_max_(values_max), place_(place) {}

    CheckedJson result;

    bool null() { return value_.is_open() ? add_literal("null") : add(nullptr) != nullptr; }
    bool boolean(bool value) {
        return is_literal() ? add_literal(value ? "true" : "false") : add(value) != nullptr;
    }
    // The parser calls this only for numbers with a minus sign.
    bool number_integer(nlohmann::json::number_integer_t value) {
        return is_literal() ? add_literal(value == 0 ? "-0" : std::to_string(value))
                            : add(value) != nullptr;
    }
    bool number_float(nlohmann::json::number_float_t value, const std::string& spelling) {
        return is_literal() ? add_literal(spelling) : add(value) != nullptr;
    }
    bool binary(nlohmann::json::binary_t&) { return false; }  // not in text
    bool start_array(std::size_t) { return begin('['); }
    bool end_array() { return end(']'); }
    bool start_object(std::size_t) { return begin('{'); }
    bool end_object() { return end('}'); }

    bool number_unsigned(nlohmann::json::number_unsigned_t value) {
        if (is_id_ && open_.size() == 1) {
            result.id = value;
        }
        return is_literal() ? add_literal(std::to_string(value)) : add(value) != nullptr;
    }

    bool string(std::string& value) {
        if (value_.is_open()) {
            value_.string(value);
            return true;
        }
        return add(std::move(value)) != nullptr;
    }

    bool key(std::string& name) {
        if (value_.is_open()) {
            value_.key(name);
            return true;
        }
        if (open_.size() == 1) {
            is_in_operations_ = name == "operations";
            is_in_settings_ = place_ == ValuePlace::settings && name.starts_with("values");
        }
        const std::string same_name = is_setting() ? name : json_name(name);
        const bool is_twice = !open_.back().names.insert(same_name).second;
        if (is_twice) {
            result.fault = "has the member " + shown(name) + " more than once";
        }
        const bool names_id = open_.size() == 1 && same_name == "id";
        if (names_id && is_twice) {
            result.id.reset();
        }
        is_id_ = names_id && !is_twice;
        key_ = std::move(name);
        return true;
    }

    bool parse_error(std::size_t position, const std::string&,
                     const nlohmann::json::exception& error) {
        constexpr int number_overflow = 406;
        result.id.reset();
        const std::string place = " (at byte " + std::to_string(position) + ")";
        if (error.id == number_overflow && is_literal()) {
            return fail("has a number beyond 1e308" + place + "; send it as a string");
        }
        return fail("is not valid JSON in UTF-8" + place);
    }

 private:
    struct Open {
        nlohmann::json* value = nullptr;
        std::set<std::string> names;  // its members, as json_name() spells them
    };

    bool fail(std::string fault) {
        result.fault = std::move(fault);
        return false;
    }

    // Returns the value's place in the document; null if there are too many values.
    nlohmann::json* add(nlohmann::json value) {
        if (++values_ > values_max_) {
            fail("has more than " + std::to_string(values_max_) + " values");
            return nullptr;
        }
        if (open_.empty()) {
            result.document = std::move(value);
            return &result.document;
        }
        nlohmann::json& parent = *open_.back().value;
        if (parent.is_object()) {
            return &(parent[key_] = std::move(value));
        }
        parent.push_back(std::move(value));
        return &parent.back();
    }

    // Whether the next token is part of a value to store.
    bool is_in_value() const {
        constexpr std::size_t operation_depth = 4;  // {"operations":[{"put":{
        const bool is_in_put = place_ == ValuePlace::body
                                   ? open_.size() == 1
                                   : place_ == ValuePlace::operations && is_in_operations_ &&
                                         open_.size() == operation_depth;
        return (is_in_put || (is_in_settings_ && open_.size() == 3)) && key_ == "value" &&
               open_.back().value->is_object();
    }
    // Whether the next token is a member of the values of a sync.
    bool is_setting() const { return is_in_settings_ && open_.size() == 2; }
    // Whether the next boolean or number keeps its spelling.
    bool is_literal() const { return is_in_value() || is_setting(); }

    bool add_literal(std::string_view spelling) {
        if (is_setting()) {
            return add({{"value", spelling}, {"type", "other"}}) != nullptr;
        }
        value_.literal(spelling);
        return add_value_if_complete();
    }

    bool add_value_if_complete() {
        if (value_.is_open()) {
            return true;
        }
        if (is_in_settings_) {
            open_.back().value->emplace("type", "other");  // unless the setting names its own
        }
        return add(value_.take()) != nullptr;
    }

    bool begin(char bracket) {
        if (is_in_value()) {
            value_.open(bracket);
            return true;
        }
        if (open_.size() == depth_max) {
            return fail("is nested more than " + std::to_string(depth_max) + " levels deep");
        }
        open_.push_back(
            {.value = add(bracket == '[' ? nlohmann::json::array() : nlohmann::json::object())});
        return open_.back().value != nullptr;
    }

    bool end(char bracket) {
        if (value_.is_open()) {
            value_.close(bracket);
            return add_value_if_complete();
        }
        open_.pop_back();
        return true;
    }

    const std::size_t values_max_;
    const ValuePlace place_;
    std::size_t values_ = 0;
    std::vector<Open> open_;  // the enclosing objects and lists
    std::string key_;         // the name of the member that is being read
    bool is_id_ = false;      // whether that is the id
    bool is_in_operations_ = false;
    bool is_in_settings_ = false;
    CompactJson value_;
};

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

std::optional<Problem> take_put_member(const std::string& name, nlohmann::json& member, Put& body) {
    if (name == "comment") {
        return invalid("\"comment\" belongs beside \"operations\", for the whole transaction.",
                       Reason::unknown_member);
    }
    if (auto problem =
            check_member(name, {"value", "value_base64", "ttl", "prev_index", "create", "lease",
                                "lease_base64", "keep_expiry", "lock", "type"})) {
        return problem;
    }
    if (name == "type") {
        const auto type =
            fsm::parse_value_type(member.is_string() ? member.get<std::string>() : "");
        body.marks.type = type.value_or(fsm::ValueType::unknown);
        return type ? std::nullopt
                    : std::optional(invalid(R"("type" must be "string" or "other".)"));
    }
    if (name == "prev_index") {
        if (!member.is_number_unsigned()) {
            return invalid(
                "\"prev_index\" must be a whole number from 0 to 18446744073709551615, without "
                "quotes. For no condition, leave it out.");
        }
        body.prev_index = member.get<fsm::Index>();
        return std::nullopt;
    }
    if (name == "create" || name == "keep_expiry" || name == "lock") {
        if (!member.is_boolean()) {
            return invalid('"' + name + "\" must be true or false.");
        }
        (name == "create" ? body.create
         : name == "lock" ? body.marks.is_lock.emplace()
                          : body.keep_expiry) = member.get<bool>();
        return std::nullopt;
    }
    if (name == "ttl") {
        const Result<std::int64_t> ttl_ns = parse_ttl_member(member);
        if (!ttl_ns) {
            return ttl_ns.error();
        }
        body.ttl_ns = *ttl_ns;
        return std::nullopt;
    }
    if (!member.is_string()) {
        return invalid(
            name == "value"
                ? "\"value\" can't be null; send \"\" for an empty value, or delete the value."
                : base64_member_error(name, member));
    }
    auto& text = member.get_ref<std::string&>();
    if (name == "value") {
        body.value = std::move(text);
    } else if (!decode_base64(text, body.value)) {
        return invalid(base64_member_error(name, member));
    }
    return std::nullopt;
}

}  // namespace

CheckedJson parse_json_body(std::string_view body, std::size_t values_max, ValuePlace place) {
    JsonReader reader(values_max, place);
    // The parser ignores everything after a NUL.
    if (const std::size_t nul = body.find('\0'); nul != std::string_view::npos) {
        reader.result.fault = "is not valid JSON: it contains a NUL byte";
        reader.result.fault += nul < 4 ? "; if it is UTF-16, send UTF-8 instead" : "";
    } else if (body.empty()) {
        reader.result.fault = "is empty";
    } else {
        nlohmann::json::sax_parse(body.begin(), body.end(), &reader);
    }
    if (!reader.result.fault.empty()) {
        reader.result.document = nlohmann::json::value_t::discarded;
    }
    return std::move(reader.result);
}

std::optional<Problem> check_member(std::string_view name,
                                    std::initializer_list<std::string_view> members) {
    if (std::ranges::find(members, name) != members.end()) {
        return std::nullopt;
    }
    return invalid(fmt::format("The body has an unknown member {}; supported: {}.", shown(name),
                               fmt::join(members, ", ")),
                   Reason::unknown_member);
}

void erase_nulls(nlohmann::json& object, std::initializer_list<const char*> names) {
    for (const char* const name : names) {
        if (const auto member = object.find(name); member != object.end() && member->is_null()) {
            object.erase(member);
        }
    }
}

bool parse_protobuf_json(std::string_view text, google::protobuf::Message& message) {
    constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";  // parse_json_body() skips it too
    text.remove_prefix(text.starts_with(byte_order_mark) ? byte_order_mark.size() : 0);
    return google::protobuf::util::JsonStringToMessage({text.data(), text.size()}, &message).ok();
}

std::optional<std::string> take_bytes_member(nlohmann::json& object, const std::string& key) {
    // A null is absent only beside the other spelling, so it never drops a lease or a prefix.
    const std::string base64_key = key + "_base64";
    if (object.contains(key) && object.contains(base64_key)) {
        erase_nulls(object, {key.c_str(), base64_key.c_str()});
    }
    const bool is_text = object.contains(key);
    const auto member = object.find(is_text ? key : base64_key);
    if (member == object.end() || !member->is_string() ||
        (is_text && object.contains(base64_key))) {
        return std::nullopt;
    }
    std::string bytes;
    if (is_text) {
        bytes = std::move(member->get_ref<std::string&>());
    } else if (!decode_base64(member->get_ref<const std::string&>(), bytes)) {
        return std::nullopt;
    }
    object.erase(member);
    return bytes;
}

std::optional<Problem> take_comment(nlohmann::json& object, std::string& comment) {
    const auto member = object.find("comment");
    if (member == object.end()) {
        return std::nullopt;
    }
    if (!member->is_string() && !member->is_null()) {
        return invalid("\"comment\" must be a string.");
    }
    comment = member->is_null() ? "" : std::move(member->get_ref<std::string&>());
    object.erase(member);
    return std::nullopt;
}

std::optional<Problem> parse_put_body(std::string_view body, Put& result) {
    if (parse_plain_body(body, result.value)) {
        return std::nullopt;
    }
    if (body.empty()) {
        return invalid("The body is empty; send a JSON object such as {\"value\":\"text\"}.");
    }
    auto [json, fault, id] = parse_json_body(body, json_values_max, ValuePlace::body);
    std::string comment;
    std::optional<Problem> problem = !fault.empty() ? invalid("The body " + fault + ".")
                                     : !json.is_object()
                                         ? invalid("The body must be a JSON object.")
                                         : take_comment(json, comment);
    if (!problem) {
        problem = parse_put_members(json, result);
        result.guard.comment = std::move(comment);
    }
    const bool has_value = json.contains("value") || json.contains("value_base64");
    if (problem && (!has_value || problem->reason == Reason::unknown_member)) {
        problem->detail += " To store the whole body as the value, send it to /v1/raw/NAME.";
    }
    return problem;
}

std::optional<Problem> parse_put_members(nlohmann::json& object, Put& result) {
    result = {};
    erase_nulls(object, {"ttl", "keep_expiry", "value_base64", "lock", "type"});
    if (object.contains("lease") || object.contains("lease_base64")) {
        result.lease = take_bytes_member(object, "lease").value_or("");
        if (!fsm::is_storable_name(result.lease)) {
            return invalid(
                find_base64_error(object, "lease")
                    .value_or(
                        "\"lease\" must be the name of a value: a string of 1 to 4096 bytes, or "
                        "\"lease_base64\" instead."));
        }
    }
    for (auto& [name, member] : object.items()) {
        if (auto error = take_put_member(name, member, result)) {
            return error;
        }
    }
    if (object.contains("value") == object.contains("value_base64")) {
        return invalid(
            object.contains("value")
                ? "The body has both \"value\" and \"value_base64\"; send only one of them."
                : "The body has no \"value\" (text) or \"value_base64\" (any bytes).");
    }
    return std::nullopt;
}

Result<Patch> parse_patch_body(std::string_view body) {
    if (const std::optional<std::int64_t> by = parse_plain_add(body)) {
        return Patch(Add{.addition = {*by}});
    }
    auto [json, fault, id] = parse_json_body(body);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    Guard guard;
    if (auto problem = take_comment(json, guard.comment)) {
        return std::move(*problem);
    }
    if (json.contains("add")) {
        Add add{.guard = std::move(guard)};
        const std::optional<Problem> problem = parse_add_members(json, "add", add);
        return problem ? Result<Patch>(*problem) : Patch(std::move(add));
    }
    if (!json.is_object() || json.size() != 1 || !json.contains("ttl")) {
        return invalid(R"(The body must be {"ttl":"30s"} or {"add":1}.)");
    }
    const Result<std::int64_t> ttl_ns = parse_ttl_member(json["ttl"]);
    return ttl_ns ? Result<Patch>(Touch{.ttl_ns = *ttl_ns, .guard = std::move(guard)})
                  : ttl_ns.error();
}

std::optional<Problem> parse_add_members(nlohmann::json& object, const std::string& number_key,
                                         Add& result) {
    erase_nulls(object, {"ttl"});
    if (!object.contains(number_key)) {
        return invalid("The number to add is missing; send it as \"" + number_key + "\".");
    }
    for (const auto& [name, member] : object.items()) {
        if (auto problem = check_member(name, {number_key, "min", "max", "ttl", "prev_index"})) {
            return problem;
        }
        if (name == "ttl" || name == "prev_index") {
            Put put;
            if (auto problem = take_put_member(name, member, put)) {
                return problem;
            }
            result.ttl_ns = put.ttl_ns ? put.ttl_ns : result.ttl_ns;
            result.prev_index = put.prev_index ? put.prev_index : result.prev_index;
            continue;
        }
        // JavaScript needs a string for a number beyond 53 bits.
        const std::optional<std::int64_t> number =
            fsm::parse_counter(member.is_string() ? member.get<std::string>() : member.dump());
        if (!number) {
            return invalid('"' + name + "\" must be a whole number of 64 bits.");
        }
        fsm::Addition& addition = result.addition;
        (name == "min" ? addition.min : name == "max" ? addition.max : addition.by) = *number;
    }
    return std::nullopt;
}

Result<std::int64_t> parse_ttl_member(const nlohmann::json& ttl) {
    if (!ttl.is_string()) {
        return invalid("\"ttl\" must be a string with a unit, such as \"30s\" or \"1h30m\".");
    }
    const auto& text = ttl.get_ref<const std::string&>();
    const std::optional<std::int64_t> ttl_ns = parse_duration(text);
    return ttl_ns ? Result<std::int64_t>(*ttl_ns) : invalid(ttl_error(text));
}

std::string ttl_error(std::string_view text) {
    return "ttl must be a positive duration of at most 100 years, such as 30s or 1h30m, not " +
           shown(text) + ".";
}

}  // namespace cairn::server
