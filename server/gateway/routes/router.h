// The table of all routes, and the checks that they have in common.
//
// Plain functions for the gateway thread. A request has passed request_gate.h.
#pragma once

#include <optional>
#include <span>

#include "server/gateway/routes/route.h"

namespace cairn::server {

std::span<const Route> all_routes();

// Reads the inputs of a request whose body is complete. Returns the response if the request is not
// for request.route to handle: an error, or the answer to OPTIONS.
std::optional<HttpResponse> check_request(ApiRequest& request);

// For a caller that isn't admitted.
HttpResponse refuse_stranger(ApiRequest& request);

// Adds what only the HTTP request can say about a problem.
void explain_problem(const ApiRequest& request, int status, Problem& problem);

// Whether the response should have the status 502 instead of 503. A proxy asks for that with the
// header Cairn-Refusal-Status, because it can't see in a 503 whether it may repeat a write.
bool is_proxy_to_fail_over(const HttpRequest& request, const HttpProblem& refusal,
                           const NodeView& node);

// Whether it asks for a stream of server-sent events.
bool is_event_source(const HttpRequest& request);

}  // namespace cairn::server
