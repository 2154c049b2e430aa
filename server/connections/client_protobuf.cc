#include "server/connections/client_protobuf.h"

#include <memory>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

namespace cairn::server {
namespace {

// Whatever a message of this size has, it takes about as much memory as its call is charged.
constexpr std::size_t uncounted_bytes_max = 256;

struct WireFields {
    std::size_t count = 0;
    bool has_unknown = false;
};

// Reads up to the stream's limit, and returns false if the bytes are malformed. It stops when the
// count exceeds protobuf_fields_max. The stream limits the recursion, as it does for the parser.
bool count_wire_fields(google::protobuf::io::CodedInputStream& input,
                       const google::protobuf::Descriptor& type, WireFields& fields) {
    using Wire = google::protobuf::internal::WireFormatLite;
    while (input.BytesUntilLimit() > 0 && ++fields.count <= protobuf_fields_max) {
        const std::uint32_t tag = input.ReadTag();
        const Wire::WireType wire_type = Wire::GetTagWireType(tag);
        const auto* const field = type.FindFieldByNumber(Wire::GetTagFieldNumber(tag));
        // The parser also takes a field with another wire type for an unknown one.
        const bool is_known =
            field != nullptr &&
            wire_type == Wire::WireTypeForFieldType(static_cast<Wire::FieldType>(field->type()));
        fields.has_unknown = fields.has_unknown || !is_known;
        if (is_known && field->message_type() != nullptr) {
            int bytes = 0;
            if (!input.ReadVarintSizeAsInt(&bytes) || bytes > input.BytesUntilLimit()) {
                return false;
            }
            const auto [limit, depth_left] = input.IncrementRecursionDepthAndPushLimit(bytes);
            if (depth_left < 0 || !count_wire_fields(input, *field->message_type(), fields)) {
                return false;
            }
            input.PopLimit(limit);
            input.DecrementRecursionDepth();
        } else if (wire_type == Wire::WIRETYPE_START_GROUP || !Wire::SkipField(&input, tag)) {
            return false;  // no message of ours has groups, which could hide any number of fields
        }
    }
    return true;
}

// A call can keep its request for long. Discarding alone would leave the memory of the lists.
void free_unknown_fields(google::protobuf::Message& message) {
    message.DiscardUnknownFields();
    const std::unique_ptr<google::protobuf::Message> copy(message.New());
    copy->CopyFrom(message);
    message.GetReflection()->Swap(&message, copy.get());
}

}  // namespace

ProtobufFault parse_client_protobuf(std::string_view bytes, google::protobuf::Message& message) {
    const auto size = static_cast<int>(bytes.size());
    WireFields fields;
    if (bytes.size() > uncounted_bytes_max) {
        google::protobuf::io::CodedInputStream input(
            reinterpret_cast<const std::uint8_t*>(bytes.data()), size);
        input.PushLimit(size);
        if (!count_wire_fields(input, *message.GetDescriptor(), fields)) {
            return ProtobufFault::malformed;
        }
        if (fields.count > protobuf_fields_max) {
            return ProtobufFault::too_many_fields;
        }
    }
    if (!message.ParseFromArray(bytes.data(), size)) {
        message.Clear();
        return ProtobufFault::malformed;
    }
    if (fields.has_unknown) {
        free_unknown_fields(message);
    }
    return ProtobufFault::none;
}

std::string protobuf_fault_text(ProtobufFault fault, const google::protobuf::Message& message) {
    return fault == ProtobufFault::too_many_fields
               ? "has more than " + std::to_string(protobuf_fields_max) + " fields"
               : "is not a valid " + std::string(message.GetDescriptor()->name());
}

}  // namespace cairn::server
