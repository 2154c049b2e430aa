// The parts of a node that watch and share its memory, disk and time.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include "server/node/cluster_metadata.h"
#include "server/node/resources/clock_saver.h"
#include "server/node/resources/commit_saver.h"
#include "server/node/resources/disk_monitor.h"
#include "server/node/resources/history_space.h"
#include "server/node/resources/neighbor_rate.h"
#include "server/node/resources/recent_peak.h"
#include "server/node/resources/store_memory.h"

namespace cairn::server {

struct NodeResources {
    NodeResources(StoreSet& stores, const ClusterMetadata& metadata, const NodeOptions& options,
                  const NodeSurroundings& node, NodeState& state, std::int64_t now_ns)
        : commits(stores, metadata, options, node.runner),
          clocks(stores, options, node),
          memory(stores, metadata, options, node.storage, state),
          history_space(stores, options, node.storage, state),
          disk(stores, state, node.transport, node.storage, node.runner, options.disk, now_ns) {}

    CommitSaver commits;
    ClockSaver clocks;
    StoreMemory memory;
    HistorySpace history_space;
    DiskMonitor disk;
    RecentPeak data_peak;
    NeighborRate neighbors;
};

}  // namespace cairn::server
