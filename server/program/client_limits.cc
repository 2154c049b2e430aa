#include "server/program/client_limits.h"

#include <algorithm>
#include <utility>

#include "server/base/byte_size.h"
#include "server/budget/connection_slot.h"
#include "server/connections/excess_connections.h"
#include "server/connections/gateway_options.h"
#include "server/service/service.h"
#include "server/store/read/read_queue.h"

namespace cairn::server {
namespace {

// The pool must hold this many of the largest values. One request can have eight: as a body of up
// to six times its size, the value in it, and the command for the log.
constexpr std::size_t largest_values_min = 16;

std::size_t excess_places(const ClientLimits& limits) {
    return std::max<std::size_t>(GatewayOptions().excess_places / limits.gateways(), 2);
}

// The unit of the Debian package allows 65,536 files.
constexpr std::size_t default_connections_max = 60'000;

std::size_t connection_bytes(const ServeOptions& options) {
    return connection_charge_bytes(!options.tls_cert.empty());
}

// A quarter of the pool, because the kernel's buffers for the sockets come on top.
std::size_t busy_connections(const ServeOptions& options, const MemoryPlan& plan) {
    return plan.client_bytes / 4 / connection_bytes(options);
}

// While the node has little data.
std::size_t fitting_connections(const ServeOptions& options, const MemoryPlan& plan) {
    return busy_connections(options, plan) +
           plan.limits.data_bytes_max / 4 * 3 / connection_bytes(options);
}

}  // namespace

ClientLimits plan_client_limits(const ServeOptions& options, const MemoryPlan& plan) {
    PoolLimits pool;
    pool.connections_max =
        options.max_connections
            ? static_cast<std::size_t>(*options.max_connections)
            : std::min(fitting_connections(options, plan), default_connections_max);
    pool.busy_connections_max = busy_connections(options, plan);
    pool.data_bytes_max = plan.limits.data_bytes_max;
    if (options.max_connections_per_address) {
        pool.connections_per_address_max = *options.max_connections_per_address;
    }
    if (options.max_buffered_bytes) {
        pool.buffered_bytes_max = *options.max_buffered_bytes;
        pool.events_bytes_max = 2 * *options.max_buffered_bytes;
    }
    pool.bytes_max =
        std::max<std::size_t>({plan.client_bytes, largest_values_min * options.max_value_bytes,
                               options.max_buffered_bytes.value_or(0)});
    // The connections that the operator asks for fit beside any data, with a watch or two each.
    if (options.max_connections) {
        pool.loan_bytes_min = without(pool.connections_max * connection_bytes(options) / 2 * 3,
                                      pool.lasting_bytes_max());
    }
    // Each thread has buffers of its own, and can exceed the pool by one response.
    constexpr std::size_t pool_bytes_per_thread = std::size_t{28} << 20;
    const auto threads = static_cast<std::size_t>(options.gateway_threads);
    const std::size_t fitting = std::max<std::size_t>(pool.bytes_max / pool_bytes_per_thread, 1);
    return {pool, options.gateway_threads_given ? threads : std::min(threads, fitting)};
}

std::optional<std::string> fit_to_files(const ServeOptions& options, std::uint64_t files_max,
                                        ClientLimits& limits) {
    // No part depends on the number of stores: see NodePermits and raft::FileDisposer.
    constexpr std::uint64_t basic_files = 24;  // the log, the history, listeners and the system
    constexpr std::uint64_t snapshot_files = 3 + 16 + 16 + 10;  // new, installs, backups, deleted
    constexpr std::uint64_t member_files = 2 + 4;  // connections, and snapshots that it is sent
    // Members can join at any time. The usual limit of 1024 files provides for nine.
    const auto other_members = std::clamp<std::uint64_t>(files_max / 128, 2, 30);
    constexpr std::uint64_t event_loop_files = 4;  // with the ring for sends
    const std::uint64_t own_files = basic_files + snapshot_files + other_members * member_files +
                                    limits.gateways() * event_loop_files;
    const std::uint64_t kept_files =
        own_files + limits.gateways() * ExcessConnections::connections_max(excess_places(limits));
    const std::size_t left = files_max - std::min(files_max - 1, kept_files);
    PoolLimits& pool = limits.pool;
    const std::size_t wanted = pool.connections_max;
    const std::size_t expected =
        options.max_connections ? wanted
                                : std::min(pool.busy_connections_max, PoolLimits().connections_max);
    pool.connections_max = std::min(wanted, left);
    pool.lacks_files = pool.connections_max < wanted;
    if (left >= expected) {
        return std::nullopt;
    }
    return "accepting at most " + std::to_string(left) + " client connections instead of " +
           std::to_string(wanted) + ": only " + std::to_string(files_max) +
           " files may be open; raise the limit with ulimit -n";
}

// Each read has a charge, so the pool limits them. The smallest is that of a watch.
void set_client_limits(const ClientLimits& limits, ReadLimits& reads) {
    reads.long_polls_max = limits.pool.connections_max;
    reads.waiting_max = limits.pool.bytes_max / 512;
}

void set_client_limits(const ServeOptions& options, ServiceOptions& service) {
    service.charges.wait_max = std::chrono::milliseconds(options.client_timeout_ms / 2);
    service.etcd_progress_interval_ms = options.etcd_progress_interval_ms;
    service.max_txn_ops = options.max_txn_ops;
}

void set_client_limits(const ServeOptions& options, const ClientLimits& limits,
                       GatewayOptions& gateway) {
    gateway.head_timeout_ms = options.client_timeout_ms;
    gateway.body_timeout_ms = options.client_timeout_ms;
    gateway.write_timeout_ms = 2 * options.client_timeout_ms;
    gateway.idle_timeout_ms = 15 * options.client_timeout_ms / 2;
    gateway.websocket_idle_timeout_ms = 6 * options.client_timeout_ms;
    gateway.linger_timeout_ms = options.client_timeout_ms / 5;
    gateway.excess_places = excess_places(limits);
    // A cgroup counts the buffers of sockets, too, and each can grow to 4 MiB.
    if (limits.pool.bytes_max < PoolLimits().bytes_max) {
        gateway.socket_unsent_bytes_max = 64 * 1024;
    }
}

std::string memory_summary(const ServeOptions& options, const MemoryPlan& plan,
                           const PoolLimits& pool) {
    return "this node may use " + byte_size_text(plan.memory_bytes) +
           " of memory; its limit for the data is " +
           byte_size_text(options.max_data_bytes.value_or(plan.limits.data_bytes_max)) +
           ", and clients get " + byte_size_text(pool.bytes_max) + " and " +
           std::to_string(pool.connections_max) + " connections";
}

std::vector<std::string> memory_warnings(const ServeOptions& options, const MemoryPlan& plan) {
    std::vector<std::string> warnings;
    const auto check = [&](const char* name, std::uint64_t bytes, std::uint64_t fitting_bytes) {
        if (bytes > fitting_bytes) {
            warnings.push_back(std::string(name) + " is " + byte_size_text(bytes) + ", but only " +
                               byte_size_text(fitting_bytes) + " fits into " +
                               byte_size_text(plan.memory_bytes) +
                               " of memory: clients can get this node killed; lower the option or "
                               "add memory");
        }
    };
    check("--max-data-bytes", options.max_data_bytes.value_or(0), plan.limits.data_bytes_max);
    check("--max-buffered-bytes", options.max_buffered_bytes.value_or(0), plan.client_bytes);
    check("--max-value-bytes", options.max_value_bytes, plan.client_bytes / largest_values_min);
    const std::size_t connections =
        busy_connections(options, plan) +
        without(plan.limits.data_bytes_max, options.max_data_bytes.value_or(SIZE_MAX)) / 4 * 3 /
            connection_bytes(options);
    if (std::cmp_greater(options.max_connections.value_or(0), connections)) {
        warnings.push_back(
            "--max-connections is " + std::to_string(*options.max_connections) + ", but only " +
            std::to_string(connections) + " busy ones fit into " +
            byte_size_text(plan.memory_bytes) +
            " of memory beside the data; remove the option, lower --max-data-bytes, or add memory");
    }
    return warnings;
}

}  // namespace cairn::server
