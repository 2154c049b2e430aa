#include "server/gateway/formats/json_to_protobuf.h"

#include <cstdint>
#include <memory>
#include <string>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <nlohmann/json.hpp>

#include "server/connections/http/json_body.h"
#include "server/connections/http/json_errors.h"

namespace cairn::server {
namespace {

// The recursion ends at the depth that parse_json_body() allows.
bool fill_field(const nlohmann::json& value, const google::protobuf::FieldDescriptor& field,
                google::protobuf::Message& message) {
    using Field = google::protobuf::FieldDescriptor;
    const google::protobuf::Reflection& reflection = *message.GetReflection();
    const auto is = [&field](Field::Type type) {
        return field.type() == type && !field.is_repeated();
    };
    if (is(Field::TYPE_STRING) && value.is_string()) {
        reflection.SetString(&message, &field, value.get<std::string>());
    } else if (is(Field::TYPE_UINT64) && value.is_number_unsigned()) {
        reflection.SetUInt64(&message, &field, value.get<std::uint64_t>());
    } else if (is(Field::TYPE_BOOL) && value.is_boolean()) {
        reflection.SetBool(&message, &field, value.get<bool>());
    } else if (is(Field::TYPE_MESSAGE) && value.is_object() &&
               field.message_type()->file() == field.file()) {
        return fill_from_json(value, *reflection.MutableMessage(&message, &field));
    } else {
        // Only protobuf knows all that its mapping accepts, such as the variants of base64.
        const std::unique_ptr<google::protobuf::Message> part(message.New());
        if (!parse_protobuf_json(nlohmann::json{{field.name(), value}}.dump(), *part)) {
            return false;
        }
        message.MergeFrom(*part);
    }
    return true;
}

}  // namespace

bool fill_from_json(const nlohmann::json& object, google::protobuf::Message& message) {
    if (!object.is_object()) {
        return false;
    }
    for (const auto& [name, value] : object.get_ref<const nlohmann::json::object_t&>()) {
        const auto* const field = field_named(*message.GetDescriptor(), name);
        if (field == nullptr) {
            return false;
        }
        if (value.is_null()) {
            continue;
        }
        const auto* const group = field->real_containing_oneof();
        if ((group != nullptr && message.GetReflection()->HasOneof(message, group)) ||
            !fill_field(value, *field, message)) {
            return false;
        }
    }
    return true;
}

}  // namespace cairn::server
