// The bodies of PUT and PATCH; write_members.h has their members.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <optional>
#include <string_view>
#include <variant>

#include "server/service/counter_calls.h"
#include "server/service/value_calls.h"

namespace cairn::server {

// `result` is new, and gets no name. Returns what is wrong, or none.
std::optional<Problem> parse_put_body(std::string_view body, Put& result);

// A body with "add" is an Add. It gets no name.
using Patch = std::variant<Touch, Add>;
Result<Patch> parse_patch_body(std::string_view body);

}  // namespace cairn::server
