#include "server/connections/http/json_hints.h"

#include <algorithm>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/duration.pb.h>
#include <google/protobuf/wrappers.pb.h>
#include <nlohmann/json.hpp>

#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/connections/http/json_body.h"

namespace cairn::server {
namespace {

using google::protobuf::FieldDescriptor;

constexpr std::size_t meant_bytes_max = 200;

std::string member_text(std::string_view name, const std::string& text) {
    return '"' + std::string(name) + "\":" + nlohmann::json(text).dump();
}

bool has_fraction(const nlohmann::json& json) {
    return json.is_structured() ? std::any_of(json.begin(), json.end(), has_fraction)
                                : json.is_number_float();
}

// Of text that decode_base64() rejects.
std::string base64_fault(std::string_view text) {
    const std::size_t at =
        text.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=");
    if (at == std::string_view::npos) {
        return text.size() % 4 != 0 ? "its length must be a multiple of 4, padded with ="
                                    : "its padding or its last character is wrong";
    }
    const char letter = text[at];
    const std::string place = " at byte " + std::to_string(at + 1);
    if (letter == '\n' || letter == '\r') {
        return "it has a line break" + place + " (base64 -w0 writes none)";
    }
    if (letter == '-' || letter == '_') {
        return std::string("it has '") + letter + "'" + place + " (use + and /, not - and _)";
    }
    return letter >= ' ' && letter < '\x7f' ? std::string("it has '") + letter + "'" + place
                                            : "it has a character outside the alphabet" + place;
}

std::string not_base64(std::string_view name, const nlohmann::json& member) {
    return shown(name) +
           (member.is_string()
                ? " is not valid base64: " + base64_fault(member.get_ref<const std::string&>())
                : " must be a string in base64");
}

std::string protobuf_bytes_error(std::string_view name, const nlohmann::json& member) {
    const std::optional<std::string> text = value_meant(member);
    if (!text) {
        return not_base64(name, member) + ".";
    }
    std::string encoded;
    append_base64(*text, encoded);
    return not_base64(name, member) + ". For the text " + shown(*text) + ", write " +
           member_text(name, encoded) + ".";
}

std::string protobuf_duration_error(std::string_view name, const nlohmann::json& member) {
    const std::optional<std::int64_t> ns = parse_duration(ttl_meant(member).value_or(""));
    const std::string rule = shown(name) + " must be a string with a number of seconds";
    if (!ns) {
        return rule + ", such as \"30s\".";
    }
    std::string seconds = std::to_string(*ns / ns_per_s);
    if (*ns % ns_per_s != 0) {
        seconds += "." + std::to_string(ns_per_s + *ns % ns_per_s).substr(1);
        seconds.erase(seconds.find_last_not_of('0') + 1);
    }
    return rule + "; write " + member_text(name, seconds + "s") + ".";
}

std::optional<std::string> find_message_error(const nlohmann::json& object,
                                              const google::protobuf::Descriptor& type);

// The recursion ends at the depth that parse_json_body() allows.
std::optional<std::string> find_field_error(const std::string& name, const nlohmann::json& member,
                                            const FieldDescriptor& field) {
    if (member.is_null()) {
        return std::nullopt;
    }
    if (field.is_repeated() && member.is_array()) {
        for (const nlohmann::json& element : member) {
            if (auto error = find_field_error(name, element, field)) {
                return error;
            }
        }
        return std::nullopt;
    }
    if (field.type() == FieldDescriptor::TYPE_BYTES) {
        google::protobuf::BytesValue bytes;
        const bool is_valid = member.is_string() && !parse_protobuf_json(member.dump(), bytes);
        return is_valid ? std::nullopt : std::optional(protobuf_bytes_error(name, member));
    }
    if (field.message_type() == google::protobuf::Duration::descriptor()) {
        google::protobuf::Duration duration;
        const bool is_valid = member.is_string() && !parse_protobuf_json(member.dump(), duration);
        return is_valid ? std::nullopt : std::optional(protobuf_duration_error(name, member));
    }
    return field.message_type() == nullptr ? std::nullopt
                                           : find_message_error(member, *field.message_type());
}

std::optional<std::string> find_message_error(const nlohmann::json& object,
                                              const google::protobuf::Descriptor& type) {
    for (int i = 0; i < type.field_count(); ++i) {
        const FieldDescriptor& field = *type.field(i);
        const std::string name(object.contains(field.name()) ? field.name() : field.json_name());
        if (!object.contains(name)) {
            continue;
        }
        if (auto error = find_field_error(name, object[name], field)) {
            return error;
        }
    }
    return std::nullopt;
}

}  // namespace

std::optional<std::string> value_meant(const nlohmann::json& value) {
    if (value.is_null() || has_fraction(value)) {
        return std::nullopt;
    }
    std::string text = value.is_string() ? value.get<std::string>() : value.dump();
    return text.size() <= meant_bytes_max ? std::optional(std::move(text)) : std::nullopt;
}

std::optional<std::string> ttl_meant(const nlohmann::json& ttl) {
    const std::string text = ttl.is_string() ? ttl.get<std::string>() : ttl.dump();
    for (const std::string& meant : {text, text + "s"}) {
        // "30m" is valid as it is, so the "s" never turns minutes into milliseconds.
        if (parse_duration(meant)) {
            return meant;
        }
    }
    return std::nullopt;
}

std::string value_member_error(const nlohmann::json& value) {
    const std::string rule = "\"value\" must be a string; ";
    if (const std::optional<std::string> text = value_meant(value)) {
        return rule + "write " + member_text("value", *text) + ".";
    }
    return rule + (value.is_null()     ? "for an empty value, write \"value\":\"\"."
                   : value.is_number() ? "put the number in double quotes."
                                       : "encode the JSON as a string, or PUT it to /v1/raw/NAME.");
}

std::string ttl_member_error(const nlohmann::json& ttl) {
    if (ttl.is_string()) {
        return ttl_error(ttl.get_ref<const std::string&>());
    }
    const std::string rule = "\"ttl\" must be a string with a unit";
    if (const std::optional<std::string> text = ttl_meant(ttl)) {
        return rule + "; for seconds, write " + member_text("ttl", *text) + ".";
    }
    return rule + ", such as \"30s\" or \"1h30m\".";
}

std::string base64_member_error(std::string_view name, const nlohmann::json& member) {
    const std::string_view plain = name.substr(0, name.rfind("_base64"));
    return not_base64(name, member) + ". For plain text, use " + shown(plain) + " instead.";
}

std::optional<std::string> find_base64_error(const nlohmann::json& object, const std::string& key) {
    const auto member = object.find(key + "_base64");
    std::string bytes;
    if (member == object.end() ||
        (member->is_string() && decode_base64(member->get_ref<const std::string&>(), bytes))) {
        return std::nullopt;
    }
    return base64_member_error(member.key(), *member);
}

std::optional<std::string> find_protobuf_json_error(std::string_view text,
                                                    const google::protobuf::Descriptor& type) {
    std::string fault;
    return find_message_error(parse_json_body(text, fault, transaction_json_values_max), type);
}

}  // namespace cairn::server
