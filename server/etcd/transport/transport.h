// What the transports of the etcd API share: paths, headers, statuses, token checks and logs.
//
// For the gateway thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "server/connections/connection.h"
#include "server/etcd/methods/methods.h"

namespace cairn::server::etcd {

inline constexpr std::string_view version_path = "/version";
inline constexpr std::string_view health_path = "/health";  // also the route of other probes

// The largest request of a client without a valid token. The methods that it may call need less.
inline constexpr std::size_t strangers_request_bytes_max = 4096;

inline Status request_too_large_status() {
    return {GrpcCode::invalid_argument, "etcdserver: request is too large"};
}
inline Status overloaded_status() {
    return {GrpcCode::resource_exhausted, "etcdserver: too many requests"};
}
inline Status deadline_status() {
    return {GrpcCode::deadline_exceeded, "context deadline exceeded"};
}
inline Status stopped_status() {
    return {GrpcCode::unavailable, "etcdserver: server stopped"};
}

// Null if there is none. A JSON path begins with /v3/ or /v3beta/.
const Method* find_grpc_method(std::string_view path);
const Method* find_json_method(std::string_view path);

// The token in the value of `token` or Authorization, with or without "Bearer ". None if it is
// empty.
std::optional<std::string_view> token_in(std::string_view value);
// The value of grpc-timeout, but at most 100 years; none if it is invalid.
std::optional<std::chrono::nanoseconds> parse_timeout(std::string_view value);
// From now on; TimePoint::max() without a timeout.
TimePoint deadline_after(std::optional<std::chrono::nanoseconds> timeout);
// Right before a method is called. False if the deadline has passed. A client's deadline only
// shortens the node's timeout, so that the client has time to try another node.
bool apply_deadline(TimePoint deadline, const Service& service, Context& context);
// Counts the time since `began` against the timeout of a write.
void add_waited(TimePoint began, Context& context);

// Before a stream or a large request: not ok, with a line in the audit log, unless the caller is
// admitted. Asks the cluster about a token that this node doesn't know, which may be new.
Awaitable<Status> require_token(Service& service, Context& context);
// Not ok if the caller of an open stream isn't admitted any more.
Status review_token(const Service& service, Caller& caller);

// As etcd's JSON gateway has it; also for metrics and logs.
int http_status_of(GrpcCode code);

struct CallRecord {
    std::string_view target;  // as sent
    GrpcCode code = GrpcCode::ok;
    int status = http_status_of(code);
    std::size_t bytes = 0;         // of the response
    std::int64_t received_ns = 0;  // steady
};

// Counts a call for metrics, and writes its line in the access log. A stream is logged as it opens.
void log_call(Connection& connection, const Context& context, const CallRecord& record);

}  // namespace cairn::server::etcd
