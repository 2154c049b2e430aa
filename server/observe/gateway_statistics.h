// What one gateway counts, for metrics.
//
// Written only by its gateway thread, read by any thread, also after the gateway has ended.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "raft/base/statistics.h"
#include "server/base/client_limit.h"
#include "server/base/problem_code.h"

namespace cairn::server {

// Route 0 is for unknown paths and invalid requests.
inline constexpr std::size_t route_count_max = 112;
inline constexpr std::size_t first_etcd_route = 56;  // those before are of the HTTP API
// The name of an unknown path in metrics and logs.
inline constexpr std::string_view no_route = "none";
inline constexpr auto method_names = std::to_array<std::string_view>(
    {"other", "GET", "HEAD", "PUT", "DELETE", "POST", "OPTIONS", "PATCH"});
inline constexpr std::size_t status_class_count = 5;  // 1xx to 5xx

inline constexpr std::string_view metrics_content_type = "text/plain; version=0.0.4; charset=utf-8";

std::size_t method_number(std::string_view method);

enum class StreamTransport : std::uint8_t {
    websocket,
    event_stream,  // server-sent events (WHATWG HTML §9.2)
    lines,         // one JSON object a line
    etcd,
};

inline constexpr auto stream_transport_names =
    std::to_array<std::string_view>({"websocket", "sse", "ndjson", "etcd"});

// Counted by the stream hub and its subscriptions.
struct StreamStatistics {
    // By StreamKind and StreamTransport.
    std::array<std::array<raft::Counter, stream_transport_names.size()>, 2> open{};
    raft::Counter messages;
    raft::Counter overflowed;     // went on from the history, as the reader was too slow
    raft::Counter gaps;           // sent to readers that resumed too late
    raft::Counter conflated;      // values skipped because a newer one came
    raft::Counter late_events;    // the hub got them after it had fallen behind
    raft::DurationHistogram lag;  // from applying the event to the socket
};

class GatewayStatistics {
 public:
    GatewayStatistics() = default;
    ~GatewayStatistics();
    GatewayStatistics(const GatewayStatistics&) = delete;
    GatewayStatistics& operator=(const GatewayStatistics&) = delete;

    struct Requests {
        std::string_view route_name;
        raft::DurationHistogram durations;
    };

    // A route always has the same name, which has static storage.
    void count_request(std::size_t route, std::string_view route_name, std::size_t method,
                       int status, std::int64_t duration_ns);
    void count_problem(Code code) { problems[static_cast<std::size_t>(code)].add(); }

    // Null if there was no such request.
    const Requests* requests(std::size_t route, std::size_t method,
                             std::size_t status_class) const {
        return requests_[place(route, method, status_class)].load(std::memory_order_acquire);
    }

    raft::Counter connections;  // now
    raft::Counter connections_accepted;
    raft::Counter connections_refused;
    raft::Counter handshakes_failed;  // of TLS
    raft::Counter wrong_tokens;
    // The node's pool now, which all gateways report alike.
    raft::Counter pool_bytes;
    raft::Counter pool_bytes_max;
    raft::Counter buffered_bytes;  // its large requests and responses
    raft::Counter events_bytes;
    raft::Counter events_bytes_max;
    raft::Counter connections_max;
    raft::Counter connection_bytes;  // with watches and the buffers of sockets
    raft::Counter connection_bytes_max;
    std::array<raft::Counter, client_limit_names.size()> rejections{};
    raft::Counter received_bytes;  // from clients, before a connection becomes a stream
    std::array<raft::Counter, code_count> problems{};
    StreamStatistics streams;

 private:
    static std::size_t place(std::size_t route, std::size_t method, std::size_t status_class) {
        return (route * method_names.size() + method) * status_class_count + status_class;
    }

    std::array<std::atomic<Requests*>, route_count_max * method_names.size() * status_class_count>
        requests_{};
};

}  // namespace cairn::server
