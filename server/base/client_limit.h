// The limits at which a node refuses or ends connections and watches. Plain values.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace cairn::server {

enum class ClientLimit : std::uint8_t {
    connections,
    connection_share,
    connections_per_address,
    connection_memory,
    handshakes,
    unauthenticated,
    watch_memory,
    subscriptions,
    slow_client,
};

// For metrics and the log.
inline constexpr auto client_limit_names = std::to_array<std::string_view>(
    {"connections", "connection_share", "connections_per_address", "connection_memory",
     "handshakes", "unauthenticated", "watch_memory", "subscriptions", "slow_client"});

}  // namespace cairn::server
