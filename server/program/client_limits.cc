#include "server/program/client_limits.h"

#include <algorithm>
#include <utility>

#include "server/base/byte_size.h"
#include "server/gateway/gateway_options.h"
#include "server/gateway/reserve.h"
#include "server/node/read_queue.h"
#include "server/program/deprecated_options.h"

namespace cairn::server {
namespace {

// What each takes, beside the bytes that are counted.
constexpr std::size_t connection_bytes = 20 * 1024;
constexpr std::size_t tls_bytes = 20 * 1024;
constexpr std::size_t stream_bytes = 1024;
constexpr std::size_t command_bytes = 4096;
constexpr std::size_t uncounted_bytes_min = 8 * 1024;

// A quarter of the memory for clients is for requests and responses, and half of it for the queues
// of streams. That holds the events of 10,000 values of 1 KB on a machine with 256 MiB.
std::size_t fitting_buffered_bytes(const MemoryPlan& plan) {
    return plan.client_bytes / 4;
}

// Each gateway needs room for one of the largest values: as a body of up to six times its size, the
// value in it, and the command for the log.
std::size_t gateway_bytes_min(const ServeOptions& options) {
    return 8 * options.max_value_bytes + (1U << 20U);
}

std::size_t reserved_places(const ClientLimits& limits) {
    return std::max<std::size_t>(GatewayOptions().reserved_places / limits.gateways(), 2);
}

MemoryPlan large_plan(const ServeOptions& options) {
    return plan_memory(std::uint64_t{1} << 40U, options.etcd.has_value());
}

}  // namespace

ClientLimits plan_client_limits(const ServeOptions& options, const MemoryPlan& plan) {
    const GatewayOptions gateway;
    const ServiceOptions service;
    const std::size_t connections_bytes = plan.client_bytes / 16 * 3;
    const std::size_t each_bytes = connection_bytes + (options.tls_cert.empty() ? 0 : tls_bytes);
    const auto fitting = [](std::size_t count, std::size_t count_max) {
        return std::clamp<std::size_t>(count, 16, count_max);
    };
    ClientLimits limits{
        .gateway_threads = static_cast<std::size_t>(options.gateway_threads),
        .connections_max = options.max_connections
                               ? static_cast<std::size_t>(*options.max_connections)
                               : fitting(connections_bytes / each_bytes, gateway.connections_max),
        .streams_max =
            fitting(plan.client_bytes / 32 / stream_bytes, service.streams.subscriptions_max),
        .commands_max = fitting(plan.client_bytes / 16 / command_bytes, service.commands_max),
        .buffered_bytes_max = options.max_buffered_bytes.value_or(
            std::min(fitting_buffered_bytes(plan), gateway.buffered_bytes_max))};
    // Each connection that was asked for can have a stream.
    limits.streams_max =
        std::clamp(limits.connections_max, limits.streams_max, service.streams.subscriptions_max);
    // Connections can use what their number leaves.
    const std::size_t allowed_bytes = connections_bytes / limits.connections_max;
    limits.uncounted_bytes_max =
        std::min(uncounted_bytes_min + allowed_bytes - std::min(allowed_bytes, each_bytes),
                 gateway.uncounted_bytes_max);
    // A cgroup counts the buffers of sockets, too, and each can grow to 4 MiB.
    if (fitting_buffered_bytes(plan) < gateway.buffered_bytes_max) {
        limits.socket_unsent_bytes_max = 64 * 1024;
    }
    if (!options.gateway_threads_given) {
        const std::size_t room = std::max(fitting_buffered_bytes(plan), limits.buffered_bytes_max);
        limits.gateway_threads = std::min(
            limits.gateway_threads, std::max<std::size_t>(room / gateway_bytes_min(options), 1));
    }
    return limits;
}

std::uint64_t files_kept_back(const ClientLimits& limits) {
    // For the log, snapshots, connections of other nodes and the system.
    constexpr std::uint64_t own_files = 86;
    return own_files + limits.gateways() * Reserve::connections_max(reserved_places(limits));
}

void set_client_limits(const ServeOptions& options, const ClientLimits& limits, ReadLimits& reads) {
    reads.long_polls_max = long_polls_max(options, limits.connections_max);
    // Each read is of one of these, which users share fairly. The rest is for the gateways'
    // reserves, and for streams that have ended meanwhile.
    const std::size_t readers = limits.connections_max + limits.streams_max + limits.commands_max;
    reads.waiting_max = std::max(std::min(reads.waiting_max, 4 * readers), readers + 1024);
}

void set_client_limits(const ServeOptions& options, const ClientLimits& limits,
                       ServiceOptions& service) {
    service.long_polls_max = long_polls_max(options, limits.connections_max);
    service.commands_max = limits.commands_max;
    service.etcd_progress_interval_ms = options.etcd_progress_interval_ms;
    service.streams.subscriptions_max = limits.streams_max;
    service.streams.queued_bytes_max = 2 * limits.buffered_bytes_max / limits.gateways();
    apply_deprecated_options(options, limits.gateways(), service);
}

void set_client_limits(const ServeOptions& options, const ClientLimits& limits,
                       GatewayOptions& gateway) {
    gateway.head_timeout_ms = options.client_timeout_ms;
    gateway.body_timeout_ms = options.client_timeout_ms;
    gateway.write_timeout_ms = 2 * options.client_timeout_ms;
    gateway.idle_timeout_ms = 15 * options.client_timeout_ms / 2;
    gateway.websocket_idle_timeout_ms = 6 * options.client_timeout_ms;
    gateway.linger_timeout_ms = options.client_timeout_ms / 5;
    gateway.large_body_wait_ms = options.client_timeout_ms / 2;

    gateway.connections_max = limits.connections_max;
    if (options.max_connections_per_address) {
        gateway.connections_per_address_max = *options.max_connections_per_address;
    }
    gateway.reserved_places = reserved_places(limits);
    gateway.socket_unsent_bytes_max = limits.socket_unsent_bytes_max;
    gateway.uncounted_bytes_max = limits.uncounted_bytes_max;

    const std::size_t gateways = limits.gateways();
    gateway.buffered_bytes_max =
        std::max(limits.buffered_bytes_max / gateways, gateway_bytes_min(options));
    gateway.large_bodies_read_max = limits.buffered_bytes_max / 2 / gateways;
    // These take three times their size.
    gateway.large_bodies_in_work_max =
        std::min(gateway.large_bodies_in_work_max, limits.buffered_bytes_max / 6) / gateways;
    gateway.large_bodies_waiting_max /= gateways;
    apply_deprecated_options(options, gateways, gateway);
}

std::string memory_summary(const ServeOptions& options, const MemoryPlan& plan) {
    const MemoryPlan large = large_plan(options);
    const ClientLimits now = plan_client_limits(options, plan);
    const ClientLimits usual = plan_client_limits(options, large);
    std::string reduced;
    const auto note = [&](const char* name, std::uint64_t value, std::uint64_t usual_value,
                          bool is_size) {
        if (value < usual_value) {
            reduced += (reduced.empty() ? "; reduced to fit: " : ", ") + std::string(name) + " " +
                       (is_size ? byte_size_text(value) : std::to_string(value));
        }
    };
    note("--max-connections", now.connections_max, usual.connections_max, false);
    note("--max-buffered-bytes", now.buffered_bytes_max, usual.buffered_bytes_max, true);
    note("--gateway-threads", now.gateway_threads, usual.gateway_threads, false);
    note("streams", now.streams_max, usual.streams_max, false);
    note("unfinished commands", now.commands_max, usual.commands_max, false);
    note("recent changes", plan.history.bytes_max, large.history.bytes_max, true);
    note("old versions", plan.limits.versions_bytes_max, large.limits.versions_bytes_max, true);
    note("idempotency results", plan.limits.outcome_bytes_max, large.limits.outcome_bytes_max,
         true);
    return "this node may use " + byte_size_text(plan.memory_bytes) +
           " of memory; its limit for the data is " +
           byte_size_text(options.max_data_bytes.value_or(plan.limits.data_bytes_max)) + reduced;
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
    const std::size_t buffered_bytes = fitting_buffered_bytes(plan);
    const std::size_t gateway_bytes = buffered_bytes / plan_client_limits(options, plan).gateways();
    check("--max-data-bytes", options.max_data_bytes.value_or(0), plan.limits.data_bytes_max);
    check("--max-buffered-bytes", options.max_buffered_bytes.value_or(0), buffered_bytes);
    check("--max-value-bytes", options.max_value_bytes, gateway_bytes / 9);
    ServeOptions by_default = options;
    by_default.max_connections.reset();
    const std::size_t connections = plan_client_limits(by_default, plan).connections_max;
    if (connections < GatewayOptions().connections_max &&
        std::cmp_greater(options.max_connections.value_or(0), connections)) {
        warnings.push_back("--max-connections is " + std::to_string(*options.max_connections) +
                           ", but only " + std::to_string(connections) + " busy ones fit into " +
                           byte_size_text(plan.memory_bytes) +
                           " of memory; lower the option or add memory");
    }
    return warnings;
}

}  // namespace cairn::server
