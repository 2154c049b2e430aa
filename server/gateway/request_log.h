// Counts HTTP requests for metrics, and logs them.
//
// For the gateway thread. Functions that take a response add the request's id to it, if it has or
// needs one.
#pragma once

#include <cstdint>

#include "server/gateway/connection.h"
#include "server/gateway/routes/route.h"
#include "server/observe/access_log.h"

namespace cairn::server {

void log_request(Connection& connection, const ApiRequest& request, std::int64_t duration_ns,
                 HttpResponse& response);

// For a request that couldn't be read. It may be invalid, so the log has no details.
void log_refusal(Connection& connection, HttpResponse& response);

// For other front ends, if there is an access log. `line` has what only the request knows.
void write_access_line(Connection& connection, AccessLine line, int status);

}  // namespace cairn::server
