// Why a node refused a request. Commands decide by these functions, never by the text of an error.
//
// Pure functions for any thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "server/base/problem_reason.h"
#include "server/client/api/http_client.h"

namespace cairn::client {

using server::Reason;

// Reason::none for a success, a proxy's error, or a reason of a newer version. Older nodes send no
// reason; of their errors, only those in the table in reason.cc are recognized.
Reason problem_reason(const server::HttpReply& reply);

// Whether the node refused the request because it doesn't know `feature`, which is "name",
// "keep_expiry", "certificate", "max_bytes" or "backup". A node that sends reasons knows them all.
bool is_too_old_for(const server::HttpReply& reply, std::string_view feature);

// The node's --max-value-bytes, if the reason is value_too_large or body_too_large.
std::optional<std::size_t> stated_max_value_bytes(const server::HttpReply& reply);

}  // namespace cairn::client
