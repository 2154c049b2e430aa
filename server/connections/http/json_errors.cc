#include "server/connections/http/json_errors.h"

#include <map>
#include <memory>
#include <vector>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/duration.pb.h>
#include <google/protobuf/message.h>
#include <nlohmann/json.hpp>

#include "server/base/base64.h"
#include "server/connections/http/json_body.h"

namespace cairn::server {
namespace {

using MessageType = google::protobuf::Descriptor;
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

// Returns "\"a\", \"b\" or \"c\"".
std::string alternatives_text(const std::vector<std::string>& names) {
    std::string text;
    for (const std::string& name : names) {
        text += text.empty() ? "" : &name == &names.back() ? " or " : ", ";
        text += shown(name);
    }
    return text;
}

// The manual spells fields as their .proto files do, unless they have a name for JSON.
std::string documented_name(const FieldDescriptor& field) {
    return std::string(field.has_json_name() && field.json_name().ends_with("_base64")
                           ? field.json_name()
                           : field.name());
}

std::string member_names_text(const MessageType& type) {
    std::vector<std::string> names;
    names.reserve(static_cast<std::size_t>(type.field_count()));
    for (int i = 0; i < type.field_count(); ++i) {
        names.push_back(documented_name(*type.field(i)));
    }
    return alternatives_text(names);
}

std::string scalar_form_of(const FieldDescriptor& field) {
    switch (field.cpp_type()) {
        case FieldDescriptor::CPPTYPE_BOOL:
            return "true or false";
        case FieldDescriptor::CPPTYPE_STRING:
            return "a string";
        case FieldDescriptor::CPPTYPE_MESSAGE:
            return R"(a string with a number of seconds, such as "30s")";
        case FieldDescriptor::CPPTYPE_UINT32:
        case FieldDescriptor::CPPTYPE_UINT64:
            return "a whole number from 0";
        case FieldDescriptor::CPPTYPE_ENUM: {
            std::vector<std::string> names;
            names.reserve(static_cast<std::size_t>(field.enum_type()->value_count()));
            for (int i = 0; i < field.enum_type()->value_count(); ++i) {
                names.emplace_back(field.enum_type()->value(i)->name());
            }
            std::erase_if(names, [](const auto& name) { return name.ends_with("unspecified"); });
            return alternatives_text(names);
        }
        default:
            return "a whole number";
    }
}

// Protobuf accepts more than the usual spellings, such as numbers in quotes, so it has to judge.
bool is_valid_scalar(const nlohmann::json& member, const FieldDescriptor& field) {
    if ((field.type() == FieldDescriptor::TYPE_STRING && member.is_string()) ||
        (field.type() == FieldDescriptor::TYPE_BOOL && member.is_boolean())) {
        return true;
    }
    const std::unique_ptr<google::protobuf::Message> message(
        google::protobuf::MessageFactory::generated_factory()
            ->GetPrototype(field.containing_type())
            ->New());
    const nlohmann::json object{
        {field.name(), field.is_repeated() ? nlohmann::json::array({member}) : member}};
    return !member.is_structured() && parse_protobuf_json(object.dump(), *message);
}

const FieldDescriptor* find_field(const MessageType& type, const std::string& name) {
    for (int i = 0; i < type.field_count(); ++i) {
        if (type.field(i)->name() == name || type.field(i)->json_name() == name) {
            return type.field(i);
        }
    }
    return nullptr;
}

std::optional<std::string> find_message_error(const nlohmann::json& object, const MessageType& type,
                                              UnknownMembers unknown);

// The recursion ends at the depth that parse_json_body() allows.
std::optional<std::string> find_element_error(const std::string& name, const nlohmann::json& member,
                                              const FieldDescriptor& field,
                                              UnknownMembers unknown) {
    const MessageType* const type = field.message_type();
    if (type == nullptr || type == google::protobuf::Duration::descriptor()) {
        if (is_valid_scalar(member, field)) {
            return std::nullopt;
        }
        return field.type() == FieldDescriptor::TYPE_BYTES
                   ? base64_member_error(name, member)
                   : shown(name) + " must be " + scalar_form_of(field) + ".";
    }
    if (member.is_object()) {
        return find_message_error(member, *type, unknown);
    }
    return shown(name) + (field.is_repeated() ? " must be an array of objects."
                          : type->field_count() == 0
                              ? " must be {}."
                              : " must be an object with " + member_names_text(*type) + ".");
}

std::optional<std::string> find_field_error(const std::string& name, const nlohmann::json& member,
                                            const FieldDescriptor& field, UnknownMembers unknown) {
    if (!field.is_repeated() || !member.is_array()) {
        return find_element_error(name, member, field, unknown);
    }
    for (const nlohmann::json& element : member) {
        if (auto error = find_element_error(name, element, field, unknown)) {
            return error;
        }
    }
    return std::nullopt;
}

std::optional<std::string> find_message_error(const nlohmann::json& object, const MessageType& type,
                                              UnknownMembers unknown) {
    std::map<const google::protobuf::OneofDescriptor*, std::string> chosen;
    for (const auto& [name, member] : object.items()) {
        const FieldDescriptor* const field = find_field(type, name);
        if (field == nullptr && unknown == UnknownMembers::refused) {
            return "The member " + shown(name) + " is unknown; " +
                   (type.field_count() == 0 ? "send {}." : "use " + member_names_text(type) + ".");
        }
        if (field == nullptr || member.is_null()) {
            continue;
        }
        if (auto error = find_field_error(name, member, *field, unknown)) {
            return error;
        }
        if (const auto* const group = field->containing_oneof();
            group != nullptr && !chosen.emplace(group, name).second) {
            return "Send only one of " + shown(chosen[group]) + " and " + shown(name) + ".";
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

std::string protobuf_json_error(std::string_view text, const MessageType& type,
                                UnknownMembers unknown) {
    const auto [json, fault, id] = parse_json_body(text, transaction_json_values_max);
    if (!fault.empty()) {
        return "The request " + fault + ".";
    }
    return (json.is_object() ? find_message_error(json, type, unknown) : std::nullopt)
        .value_or("The JSON must be an object with " + member_names_text(type) + ".");
}

}  // namespace cairn::server
