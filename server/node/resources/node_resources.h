// The parts of a node that watch and share its memory, disk and time.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include "server/node/resources/blocked_writes.h"
#include "server/node/resources/clock_saver.h"
#include "server/node/resources/commit_saver.h"
#include "server/node/resources/disk_monitor.h"
#include "server/node/resources/history_space.h"
#include "server/node/resources/neighbor_rate.h"
#include "server/node/resources/recent_peak.h"
#include "server/node/resources/store_memory.h"

namespace cairn::server {

struct NodeResources {
    NodeResources(const NodeContext& node, std::int64_t now_ns)
        : commits(node), clocks(node), memory(node), history_space(node), disk(node, now_ns) {}

    CommitSaver commits;
    ClockSaver clocks;
    StoreMemory memory;
    HistorySpace history_space;
    DiskMonitor disk;
    BlockedWrites blocked_writes;
    RecentPeak data_peak;
    NeighborRate neighbors;
};

}  // namespace cairn::server
