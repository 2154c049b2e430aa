// The limits and timeouts of one gateway.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "raft/peers/tls.h"
#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/request_gate.h"
#include "server/dashboard/dashboard_files.h"

namespace cairn::server {

class AccessLog;

struct ApiOptions {
    // Host names of this node, in addition to localhost and IP addresses.
    std::vector<std::string> allowed_hosts;
    AllowedOrigins origins;  // in addition to the node's own
    std::span<const DashboardFile> dashboard = dashboard_files();
    std::string cluster_name = {};  // empty: none
    bool has_client_ca = false;
    bool requires_client_cert = false;
    bool has_etcd = false;
    std::string client_settings = "{}";  // see client_settings_json()
};

// Of one WebSocket of GET /v1/stream.
struct MultiplexLimits {
    std::size_t subscriptions_max = 1000;
    std::size_t commands_max = 128;  // unfinished
    // Of unread answers. Beyond it, reads are refused and nothing more is received.
    std::size_t answer_bytes_max = std::size_t{4} << 20;
};

struct GatewayOptions {
    ApiOptions api;
    GateLimits gate;
    MultiplexLimits multiplex;

    std::size_t excess_places = 6;    // see ExcessConnections
    int socket_unsent_bytes_max = 0;  // in the kernel; 0: the system's default

    int head_timeout_ms = 10'000;  // to receive the head of a request
    int idle_timeout_ms = 75'000;  // between requests
    // For a body or a response, in addition to its size divided by the minimum rate.
    int body_timeout_ms = 10'000;
    int write_timeout_ms = 20'000;
    std::size_t bytes_per_second_min = 16 * 1024;
    int linger_timeout_ms = 2'000;           // for the last response, a close frame, an excess one
    int websocket_idle_timeout_ms = 60'000;  // with a ping after half of it
    std::uint32_t websocket_control_frames_max = 100;     // from a client, per second
    std::size_t websocket_message_bytes_max = 64 * 1024;  // from a client

    std::shared_ptr<AccessLog> access_log;   // null: none
    std::shared_ptr<raft::TlsIdentity> tls;  // null: plain HTTP

    int drain_timeout_ms = 5'000;
    int sweep_interval_ms = 250;  // precision of the timeouts

    // What these bytes take at the minimum rate.
    std::chrono::milliseconds time_for(std::size_t bytes) const {
        return std::chrono::milliseconds(1000 * bytes / bytes_per_second_min);
    }
};

}  // namespace cairn::server
