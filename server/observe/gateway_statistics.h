// What one gateway counts, for metrics.
//
// Written only by its gateway thread, read by any thread, also after the gateway has ended.
#pragma once

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <string_view>

#include "raft/base/statistics.h"
#include "server/base/error_table.h"

namespace cairn::server {

// The name of an unknown path in metrics and logs.
inline constexpr std::string_view no_route = "none";
inline constexpr std::string_view other_method = "other";

inline constexpr std::string_view metrics_content_type = "text/plain; version=0.0.4; charset=utf-8";

// Returns the same name with static storage, or other_method if no route has this method.
std::string_view method_name(std::string_view method);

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

// The labels of a series of requests. The texts have static storage.
struct RequestLabels {
    std::string_view route;
    std::string_view method;
    int status_class = 0;  // 2 for 2xx

    friend auto operator<=>(const RequestLabels&, const RequestLabels&) = default;
};

class GatewayStatistics {
 public:
    // `route` has static storage.
    void count_request(std::string_view route, std::string_view method, int status,
                       std::int64_t duration_ns);
    void count_problem(Code code) { problems[static_cast<std::size_t>(code)].add(); }

    void add_requests_to(std::map<RequestLabels, raft::DurationFigures>& sums) const;

    raft::Counter connections;  // now
    raft::Counter connections_accepted;
    raft::Counter connections_refused;
    raft::Counter handshakes_failed;  // of TLS
    raft::Counter wrong_tokens;
    raft::Counter received_bytes;  // from clients, before a connection becomes a stream
    std::array<raft::Counter, code_rows.size()> problems{};
    StreamStatistics streams;

 private:
    mutable std::mutex requests_mutex_;
    std::map<RequestLabels, raft::DurationHistogram> requests_;
    // Requests of one kind come in runs, which then need neither the lock nor a lookup.
    decltype(requests_)::value_type* last_series_ = nullptr;
};

}  // namespace cairn::server
