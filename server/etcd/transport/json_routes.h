// What the JSON gateway does alike over HTTP/1.1 and HTTP/2.
//
// For the gateway thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <string_view>

#include "server/connections/connection.h"
#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"
#include "server/etcd/methods/methods.h"
#include "server/etcd/transport/json_format.h"

namespace cairn::server::etcd {

// Protobuf's conversion needs about a millisecond for this much.
inline constexpr std::size_t small_conversion_bytes_max = 16 * 1024;
// JSON takes up to this many times the size of a message, which it is held beside.
inline constexpr std::size_t json_factor = 3;

// Twice the size is enough for base64 and the names of fields.
inline std::size_t json_body_bytes_max(const ServiceOptions& options) {
    return 2 * request_bytes_max(options);
}

// Sets the context's method, route and ids. Returns the method, or null if the path has none.
const Method* route_json(const HttpRequest& http, Context& context);

// Of the header Grpc-Timeout.
std::optional<std::chrono::nanoseconds> json_timeout_of(const HttpRequest& http);
inline bool json_needs_leader(const HttpRequest& http) {
    return http.header("Grpc-Metadata-Hasleader") == "true";
}

// Makes the response for /version, /health, a preflight, or a request that must not reach its
// method, and returns its code. None: call the method.
Awaitable<std::optional<GrpcCode>> answer_without_method(GatewayState& gateway,
                                                         const HttpRequest& http,
                                                         const Method* method, Context& context,
                                                         HttpResponse& response);

// parse_json_requests(), on the worker if the body is large. Also checks the sizes.
Awaitable<JsonRequests> convert_requests(Service& service, const Method& method,
                                         std::string_view body);
// format_json_response(), on the worker if the message is large.
Awaitable<Reply> convert_response(Service& service, const Method& method, std::string_view message,
                                  PiecePlace place = {});

void set_json_error(const Status& status, HttpResponse& response);

}  // namespace cairn::server::etcd
