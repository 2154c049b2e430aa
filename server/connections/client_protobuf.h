// Parses protobuf from a client. A field of two bytes can become an object of a hundred, so the
// fields are counted before anything is built. Only a small message keeps its unknown fields.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include <google/protobuf/message.h>

namespace cairn::server {

// At all levels together. The largest transaction needs fewer than 16 for each operation.
inline constexpr std::size_t protobuf_fields_max = 200'000;

enum class ProtobufFault : std::uint8_t { none, malformed, too_many_fields };

// `message` must be empty, and stays so after a fault.
ProtobufFault parse_client_protobuf(std::string_view bytes, google::protobuf::Message& message);

// Returns a phrase such as "is not a valid Transaction", for a fault other than `none`.
std::string protobuf_fault_text(ProtobufFault fault, const google::protobuf::Message& message);

}  // namespace cairn::server
