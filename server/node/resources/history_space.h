// Keeps the histories of all stores within the disk, and the indexes of their newest files within
// the memory. Old changes (history::ArchiveOptions::old_ns) give way first, without a warning and
// before the disk gets short. Then the largest histories do.
//
// Owned by the node, on the Raft thread; the history thread measures the free space.
#pragma once

#include <cstdint>
#include <optional>

#include "server/node/node_context.h"

namespace cairn::server {

// The figures that limit how much of this node's disk a restore may use.
struct DiskCapacity {
    std::uint64_t reserve_bytes = 0;  // must stay free, or histories are deleted
    std::uint64_t history_bytes = 0;  // of all stores
    std::uint64_t old_bytes = 0;      // the part of that with old changes

    // Large histories fill the disk up to the reserve, and must not prevent every restore.
    std::uint64_t borrowed_bytes_max() const { return old_bytes + (history_bytes - old_bytes) / 8; }
};

class HistorySpace {
 public:
    explicit HistorySpace(const NodeContext& node) : node_(node) {}

    // `upload_bytes`: the size of the backups that clients are sending to this node.
    void tick(std::int64_t steady_ns, std::uint64_t upload_bytes);
    DiskCapacity capacity() const;
    // How much a new store may take, at the last measurement. None if no history could be lost.
    std::optional<std::uint64_t> spare_bytes() const;

 private:
    void set_budget(std::uint64_t used_bytes, std::uint64_t free_bytes, bool is_disk_full);
    std::uint64_t ample_free_bytes() const;
    void set_old_budget(std::uint64_t recent_bytes, std::uint64_t free_bytes, bool has_shrunk);
    bool are_shares_valid(std::uint64_t free_bytes) const;
    void share(std::uint64_t free_bytes);

    const NodeContext& node_;
    std::uint64_t bytes_ = 0;
    std::uint64_t upload_bytes_ = 0;
    bool is_measuring_ = false;
    // At the last measurement.
    std::uint64_t measured_bytes_ = 0;      // of histories and uploads
    std::uint64_t planned_free_bytes_ = 0;  // the most DiskPlan::free_bytes since then
    // These fields hold the values at the last call of share().
    MemoryUse shared_use_;
    std::size_t shared_stores_ = 0;
    std::uint64_t reserve_bytes_ = 0;
    std::uint64_t free_bytes_ = 0;
    std::uint64_t budget_bytes_ = 0;
    std::uint64_t old_bytes_ = 0;
    std::uint64_t old_budget_bytes_ = 0;
    std::uint64_t refused_writes_ = 0;
    // Steady times.
    std::int64_t now_ns_ = 0;
    std::int64_t next_measurement_ns_ = 0;
    std::int64_t next_step_ns_ = 0;  // while the disk refuses writes
    std::int64_t next_warning_ns_ = 0;
    std::int64_t freed_ns_ = 0;      // when the space of deleted files should be free
    std::int64_t old_freed_ns_ = 0;  // the same for old changes
    std::int64_t shared_ns_ = 0;
};

}  // namespace cairn::server
