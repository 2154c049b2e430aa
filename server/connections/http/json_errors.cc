#include "server/connections/http/json_errors.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/duration.pb.h>
#include <google/protobuf/wrappers.pb.h>
#include <nlohmann/json.hpp>

#include "server/base/base64.h"
#include "server/connections/http/json_body.h"

namespace cairn::server {
namespace {

using google::protobuf::FieldDescriptor;

// Says why decode_base64() has rejected `text`.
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
        return is_valid ? std::nullopt : std::optional(base64_member_error(name, member));
    }
    if (field.message_type() == google::protobuf::Duration::descriptor()) {
        google::protobuf::Duration duration;
        const bool is_valid = member.is_string() && !parse_protobuf_json(member.dump(), duration);
        return is_valid
                   ? std::nullopt
                   : std::optional(shown(name) +
                                   " must be a string with a number of seconds, such as \"30s\".");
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

std::string base64_member_error(std::string_view name, const nlohmann::json& member) {
    if (!member.is_string()) {
        return shown(name) + " must be a string in base64.";
    }
    return shown(name) +
           " is not valid base64: " + base64_fault(member.get_ref<const std::string&>()) + ".";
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
    return find_message_error(parse_json_body(text, transaction_json_values_max).document, type);
}

}  // namespace cairn::server
