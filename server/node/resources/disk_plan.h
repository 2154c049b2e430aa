// The one rule by which the log, the snapshots and the past share a disk that is short.
//
// Writes can go on for as long as the next snapshot fits beside the newest one and the log. For
// that, these give way in this order: older snapshots, a long log and its reserves; the history's
// files (history_space.h); the recent events in snapshots; old versions of values.
//
// Only a snapshot shortens the log, so the log must not take the space for it. Before that limit,
// writers wait for a snapshot. While snapshots fail, the node's disk counts as full there instead.
//
// All nodes have the same old versions, and dropping them can't be undone. So a plan only says how
// many this disk has space for, and a leader keeps as many as a quorum has space for. They give way
// only to writes: as fast as those come, or at once if a snapshot fails and the writes need it.
//
// Pure functions, for any thread.
#pragma once

#include <cstdint>
#include <span>

#include "fsm/state_summary.h"
#include "raft/core/storage.h"
#include "server/store/node_state.h"

namespace cairn::server {

struct StoreOnDisk {
    fsm::StateSizes sizes;
    bool has_failed = false;  // its own snapshots, for some seconds
};

struct DiskUse {
    // The free space, and the files that give way to the next snapshot.
    std::uint64_t available_bytes = 0;
    std::uint64_t replaceable_bytes = 0;  // the log and the newest snapshots, which it frees
    std::uint64_t changed_bytes = 0;  // what the stores have written or deleted since the last plan
    std::uint64_t changed_while_failing_bytes = 0;  // the same since snapshots began to fail
    bool has_blocked_write = false;  // some member has recently held back or refused a write
    std::uint64_t log_bytes = 0;     // the log's part of `replaceable_bytes`
    std::uint64_t versions_bytes_max = UINT64_MAX;  // of the last plan, which may not be met yet
    // By how much the snapshots in progress are larger than those that they replace.
    std::uint64_t snapshot_growth_bytes = 0;
};

// `log_bytes_max` is the size of a long log.
bool is_disk_short(std::uint64_t free_bytes, std::uint64_t snapshot_bytes,
                   std::uint64_t log_bytes_max);

// Returns the space for the snapshots that are written at one time.
std::uint64_t snapshot_reserve_bytes(std::span<const StoreOnDisk> stores);

// In these two, `segment_bytes` is the size of the log's files. The log of a disk that isn't short
// has a limit too, which holds however late the next measurement is.
DiskPlan plan_ample_disk(const raft::LogSpace& space, std::uint64_t snapshot_bytes,
                         std::uint64_t segment_bytes);
DiskPlan plan_short_disk(const DiskUse& disk, std::span<const StoreOnDisk> stores,
                         std::uint64_t segment_bytes);

}  // namespace cairn::server
