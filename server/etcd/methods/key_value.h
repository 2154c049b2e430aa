// Serializes keys and events straight from the node's values. Protobuf's classes would copy each
// value once more, also just to tell its size, which gRPC needs before a response begins.
//
// Pure functions for any thread. All fields have numbers from 1 to 15.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "fsm/types.h"

namespace cairn::server::etcd {

// Each appends one field, like the functions of fsm/wire_writer.h.

// A mvccpb.KeyValue. The value may lack its bytes.
std::size_t append_key_value(int number, std::string_view name, const fsm::Value& value,
                             std::string* out);
// A mvccpb.Event.
std::size_t append_event(int number, const fsm::Event& event, bool with_previous, std::string* out);

}  // namespace cairn::server::etcd
