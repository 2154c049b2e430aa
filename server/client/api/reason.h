// Why a node refused a request. Commands decide by these functions, never by the text of an error.
//
// Pure functions for any thread.
#pragma once

#include "server/base/error_table.h"
#include "server/client/api/http_client.h"
#include "server/client/api/json.h"

namespace cairn::client {

using server::Code;
using server::Reason;

// Reason::none for a success, a proxy's error, or a reason of a newer version.
Reason problem_reason(const server::HttpReply& reply);

// Whether the body of an error has this `code`, which newer reasons share with known ones.
bool has_code(const Json& problem, Code code);

}  // namespace cairn::client
