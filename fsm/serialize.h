// Serializes protobuf messages, on any thread.
//
// Protobuf refuses a message of 2 GiB or more, which the limits on requests and responses prevent.
// These functions then throw std::length_error, so that an empty string never passes for a message.
#pragma once

#include <stdexcept>
#include <string>

namespace cairn::fsm {

inline void check_serialized(bool is_serialized) {
    if (!is_serialized) [[unlikely]] {
        throw std::length_error("a protobuf message has 2 GiB or more");
    }
}

template <class Message>
void append_serialized(const Message& message, std::string& out) {
    check_serialized(message.AppendToString(&out));
}

// Replaces the contents of `out`, and keeps its capacity.
template <class Message>
void serialize_into(const Message& message, std::string& out) {
    check_serialized(message.SerializeToString(&out));
}

}  // namespace cairn::fsm
