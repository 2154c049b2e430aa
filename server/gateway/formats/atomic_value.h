// Commands of the AtomicValue protocol, in binary or in protobuf's JSON mapping: for POST of a
// value and for GET /v1/stream.
#pragma once

#include <string>
#include <string_view>

#include "server/service/service.h"
#include "server/service/value_calls.h"

namespace cairn::server {

using atomix::multiraft::atomic::value::v1::AtomicValueInput;

// For any thread; any bytes may come in.
Result<AtomicValueInput> parse_input(std::string_view body, bool is_binary);

// Makes the call that the command stands for, which can also be a get. For the gateway thread.
Awaitable<Result<fsm::Output>> call_input(Service& service, Context& context, WriteInput command);

// The AtomicValueOutput for a result of call_input(). For any thread.
std::string output_bytes(const fsm::Output& output, bool is_binary);

}  // namespace cairn::server
