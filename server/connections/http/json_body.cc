#include "server/connections/http/json_body.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include <google/protobuf/util/json_util.h>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/base/base64.h"
#include "server/base/compact_json.h"
#include "server/base/duration.h"
#include "server/base/nearest_word.h"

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
    return unknown_member("The body", name,
                          std::vector<std::string>(members.begin(), members.end()));
}

Problem unknown_member(std::string_view subject, std::string_view name,
                       const std::vector<std::string>& supported) {
    // Two edits would turn most short words into another, and a long text takes long to compare.
    constexpr std::size_t short_bytes_max = 4;
    constexpr std::size_t compared_bytes_max = 32;
    const std::string meant =
        name.size() > compared_bytes_max
            ? ""
            : nearest_word(name, supported, name.size() > short_bytes_max ? 2 : 1);
    return invalid(fmt::format("{} has an unknown member {}; supported: {}.{}", subject,
                               shown(name), fmt::join(supported, ", "),
                               meant.empty() ? "" : " Did you mean " + shown(meant) + "?"),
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
