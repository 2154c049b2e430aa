// Measures this node's disk, and gives the log and the stores their plan for it (disk_plan.h).
//
// Owned by the node, on the Raft thread; it is told the time. The disk thread measures. So no
// measurement waits for a snapshot, and one is late only while the log isn't written either.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "server/node/resources/disk_plan.h"
#include "server/node/resources/log_reuse.h"

namespace cairn::server {

struct NodeContext;
class StoreSet;

std::vector<StoreOnDisk> stores_on_disk(const StoreSet& stores);

class DiskSpace {
 public:
    explicit DiskSpace(const NodeContext& node) : node_(node) {}

    // Makes a new plan if a measurement has ended, and begins the next one when it is due.
    void tick(std::int64_t now_ns);

 private:
    struct SnapshotSizes {
        std::uint64_t latest_bytes = 0;
        std::uint64_t other_bytes = 0;
        std::uint64_t growth_bytes = 0;  // see DiskUse
    };

    std::uint64_t segment_bytes() const;
    SnapshotSizes snapshot_sizes() const;
    bool is_due(std::int64_t now_ns) const;
    void measure(std::int64_t now_ns);
    void on_measured(const raft::LogSpace& space, std::int64_t now_ns);
    DiskPlan plan_shortage(const raft::LogSpace& space, std::int64_t now_ns);

    const NodeContext& node_;
    LogReuse log_reuse_;
    bool is_measuring_ = false;
    std::int64_t next_measurement_ns_ = 0;
    std::uint64_t other_snapshot_bytes_ = 0;        // when the measurement began
    std::uint64_t blocked_writes_ = 0;              // MemoryUse::blocked_writes then
    std::uint64_t changed_bytes_ = UINT64_MAX;      // MemoryUse::changed_bytes at the last plan
    std::optional<std::int64_t> failing_since_ns_;  // steady; set while snapshots fail
    std::uint64_t changed_while_failing_bytes_ = 0;
};

}  // namespace cairn::server
