// Measures this node's disk, and gives the log and the stores their plan for it (disk_plan.h).
//
// Owned by the node, on the Raft thread. The snapshot thread measures, so that the sizes of the
// snapshots agree with the free space.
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

    // Call this whenever the free space has been measured. Only a short disk makes it measure more.
    // Don't call it again while is_measuring().
    void on_measured(std::uint64_t free_bytes);
    bool is_measuring() const { return is_measuring_; }

 private:
    void measure_files();
    void make_plan(DiskUse disk);

    const NodeContext& node_;
    LogReuse log_reuse_;
    bool is_measuring_ = false;
    std::uint64_t changed_bytes_ = UINT64_MAX;      // MemoryUse::changed_bytes at the last plan
    std::optional<std::int64_t> failing_since_ns_;  // steady; set while snapshots fail
    std::uint64_t changed_while_failing_bytes_ = 0;
};

}  // namespace cairn::server
