// Counts HTTP requests for metrics, and logs them.
//
// For the gateway thread. Functions that take a response add the request's id to it, if it has or
// needs one.
#pragma once

#include <cstdint>

#include "server/connections/connection.h"
#include "server/gateway/routes/route.h"

namespace cairn::server {

void log_request(Connection& connection, const ApiRequest& request, std::int64_t duration_ns,
                 HttpResponse& response);

// For a request that couldn't be read. It may be invalid, so the log has no details.
void log_refusal(Connection& connection, HttpResponse& response);

}  // namespace cairn::server
