// What a node may spend on clients, so that it fits a memory plan. Options that were given cap its
// parts, or raise it if they ask for more.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/budget/account.h"
#include "server/program/memory_plan.h"
#include "server/settings/options.h"

namespace cairn::server {

struct GatewayOptions;
struct ReadLimits;
struct ServiceOptions;

struct ClientLimits {
    PoolLimits pool;
    std::size_t gateway_threads = 0;

    // Without threads there is one, too.
    std::size_t gateways() const { return gateway_threads == 0 ? 1 : gateway_threads; }
};

ClientLimits plan_client_limits(const ServeOptions& options, const MemoryPlan& plan);

// Limits the connections so that files are left for the log: a node that can't write it stops.
// Returns a warning if that leaves fewer than the operator can expect.
std::optional<std::string> fit_to_files(const ServeOptions& options, std::uint64_t files_max,
                                        ClientLimits& limits);

// The last two are for each of the gateways.
void set_client_limits(const ClientLimits& limits, ReadLimits& reads);
void set_client_limits(const ServeOptions& options, ServiceOptions& service);
void set_client_limits(const ServeOptions& options, const ClientLimits& limits,
                       GatewayOptions& gateway);

// For the log: the memory, and the limits that follow from it.
std::string memory_summary(const ServeOptions& options, const MemoryPlan& plan,
                           const PoolLimits& pool);
// One for each option that allows more than fits.
std::vector<std::string> memory_warnings(const ServeOptions& options, const MemoryPlan& plan);

}  // namespace cairn::server
