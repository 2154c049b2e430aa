// The table of all routes, and the checks that they have in common.
//
// Plain functions for the gateway thread. A request has passed request_gate.h.
#pragma once

#include <optional>
#include <span>

#include "server/connections/http/request_gate.h"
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

// Whether the node has refused a write because of a problem of its own. A proxy avoids the node
// afterwards, so the trouble of a single store doesn't count.
bool is_refusal_by_sick_node(const Problem& problem, const NodeView& node);
// Call this for such a refusal, before it is rendered. A proxy can't see in a 503 whether it may
// repeat a write, so it can ask for 502 instead, with the header Cairn-Refusal-Status.
void set_refusal_status(const HttpRequest& request, HttpResponse& refusal);

// EventSource gives up after any status but 200. So this turns a passing refusal of server-sent
// events into a stream that ends at once. A proxy that tries other nodes gets the refusal itself,
// if it sends Cairn-Refusal-Status.
void keep_event_source(const RequestHead& head, HttpResponse& response);

}  // namespace cairn::server
