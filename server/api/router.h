// The HTTP API: the table of routes, and the way from a request to an operation and from its result
// to a response.
//
// Plain functions, called by a session on its gateway thread. A request has passed request_gate.h,
// and its body is complete:
//
//     switch (decide(request, options, *operation, exchange)) {
//         case respond: append_standard_headers(view, nullptr, exchange); send exchange.response
//         case operate: submit; then render(*operation, view, exchange);
//                       append_standard_headers(view, operation, exchange); send
//         case stream:  open exchange.stream, or respond_problem() if that fails
//     }
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "server/api/exchange.h"

namespace cairn::server {

// One method of one path; openapi.json describes the same.
struct Route {
    std::string_view path;     // "/v1/values/{name}", also in metrics and logs
    std::string_view methods;  // "PUT", "GET" or "GET, HEAD"
    std::uint32_t inputs;      // Input bits
    Decide* decide;
    Render* render = nullptr;  // if it has an operation and `decide` doesn't set it
    bool is_public = false;    // needs no token

    // Computed once, not for each request.
    std::string_view fixed_path = path.substr(0, path.find('{'));
    std::string_view first_method = methods.substr(0, methods.find(','));
    bool has_variable() const { return fixed_path.size() < path.size(); }
};

// Routes of the same path are neighbors.
std::span<const Route> all_routes();

// The path of Exchange::route. "none" for 0, which is an unknown path, and for invalid numbers.
std::string_view route_name(std::size_t number);

Decision decide(const HttpRequest& request, const ApiOptions& options, Operation& operation,
                Exchange& exchange);

// Makes exchange.response from the finished operation.
void render(const Operation& operation, const NodeView& view, Exchange& exchange);

// The error for an operation without a result.
void render_failure(Failure failure, std::uint64_t leader, Exchange& exchange);

// Cairn-Index, Cairn-Node, Cairn-Leader and, for reads, Cairn-Consistency. `operation` is null if
// the node wasn't asked.
void append_standard_headers(const NodeView& view, const Operation* operation, Exchange& exchange);
// For a response without an exchange.
void append_standard_headers(const NodeView& view, HttpResponse& response);

// Adds `Server-Timing: queue;dur=0.12, commit;dur=0.84, total;dur=1.02`, in milliseconds: until the
// write was proposed, from there to the commit, and everything. On a node that forwarded it,
// `forward` is the time until the leader's response, which includes `commit`.
void append_server_timing(const WriteTiming& timing, std::int64_t now_ns, HttpResponse& response);

// The largest body that is read: any value of the allowed size fits, even escaped in JSON.
std::size_t body_bytes_max(const ApiOptions& options);

// 413 for a larger body. Ends the connection, because the body isn't read.
HttpResponse body_too_large_response(const HttpRequest& request, const ApiOptions& options);

// Whether it asks for a stream of server-sent events.
bool is_event_source(const HttpRequest& request);

}  // namespace cairn::server
