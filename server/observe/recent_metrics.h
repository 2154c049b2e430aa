// What GET /metrics/recent returns: how a node is read for its MetricsHistory, and the JSON.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/node/peers/link_probe.h"
#include "server/observe/metrics.h"
#include "server/observe/metrics_history.h"
#include "server/store/leadership.h"

namespace cairn::server {

// On the Raft thread. It visits each store once, and doesn't wake any.
MetricsHistory::Reading read_for_history(const NodeHost& node, const raft::DiskStatistics& disk,
                                         const GatewayStatisticsList& gateways,
                                         std::int64_t steady_ns);

struct RecentEvents {
    std::vector<Leadership::Election> elections;
    std::vector<LinkProbe::Restart> restarts;
};

// On the Raft thread. The elections are those of `store`.
RecentEvents recent_events_of(const NodeHost& node, fsm::StoreId store);

// On any thread. It leaves out what /metrics leaves out in the same scope.
std::string recent_metrics_json(const std::vector<MetricsHistory::Sample>& samples,
                                const RecentEvents& events, GetMetrics::Scope scope,
                                std::int64_t steady_ns);

}  // namespace cairn::server
