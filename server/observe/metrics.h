// What GET /metrics returns. Labels never contain text from clients.
#pragma once

#include <memory>
#include <vector>

#include "raft/core/transport.h"
#include "raft/disk/disk_thread.h"
#include "raft/peers/tls.h"
#include "server/budget/pool.h"
#include "server/node/node_host.h"
#include "server/observe/gateway_statistics.h"
#include "server/observe/metrics_builder.h"
#include "server/observe/store_totals.h"

namespace cairn::server {

using GatewayStatisticsList = std::vector<std::shared_ptr<const GatewayStatistics>>;

// On the Raft thread.
void add_node_metrics(const NodeHost& node, StoreTotals& totals, const raft::DiskStatistics& disk,
                      const std::vector<raft::PeerStatus>& peers, MetricsBuilder& out);

// On the Raft thread, too. Without `only`, for all stores, if there are others than the default
// one.
void add_store_metrics(const NodeHost& node, std::optional<fsm::StoreId> only, MetricsBuilder& out);

// Part of the node's metrics. It names no store, so that a token without rights can raise alerts.
void add_store_summary(const NodeHost& node, MetricsBuilder& out);

// On any thread.
void add_gateway_metrics(const GatewayStatisticsList& gateways, const Pool& pool,
                         MetricsBuilder& out);
void add_process_metrics(MetricsBuilder& out);
// An identity is null where TLS is off.
void add_certificate_metrics(const std::vector<const raft::TlsIdentity*>& identities,
                             MetricsBuilder& out);

}  // namespace cairn::server
