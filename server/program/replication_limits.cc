#include "server/program/replication_limits.h"

#include <algorithm>
#include <filesystem>

#include "fsm/types.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

void lower(auto& limit, std::uint64_t at_most) {
    limit = std::min<std::uint64_t>(limit, at_most);
}

// Uncommitted entries are a part of the log, and appends share their memory.
void fit_log(std::uint64_t log_bytes, RaftThreadOptions& raft) {
    raft.replica.snapshots.log_memory_bytes_max = log_bytes;
    lower(raft.replica.writes.work_max, log_bytes / 8 / WriteQueueLimits::work_unit_bytes);
}

// The parts add up to more than the whole: a leader holds replies and sends entries, a follower
// receives snapshots.
void fit_transit(std::uint64_t transit_bytes, std::uint64_t value_bytes_max,
                 RaftThreadOptions& raft) {
    // A write needs about half a KiB besides its command.
    constexpr std::uint64_t bytes_per_place = 4096;
    WriteQueueLimits& writes = raft.replica.writes;
    lower(writes.held_max, transit_bytes / bytes_per_place);
    lower(writes.forwarded_max, 2 * transit_bytes / bytes_per_place);
    lower(writes.held_bytes_max, std::max(transit_bytes / 2, 4 * value_bytes_max));
    lower(writes.reply_bytes_max, std::max(transit_bytes / 2, 4 * value_bytes_max));
    lower(raft.core.inflight_bytes_max, transit_bytes / 8);
    SnapshotLimits& snapshots = raft.replica.snapshots;
    lower(snapshots.unwritten_bytes_max, transit_bytes / 16);
    lower(snapshots.received_chunks_max,
          std::max(transit_bytes / 8, snapshots.window_bytes) / snapshots.chunk_bytes);
    lower(raft.transport.outbox_bytes_max, transit_bytes / 2);
    raft.transport.outbox_bytes_max =
        std::max(raft.transport.outbox_bytes_max, 4 * value_bytes_max);
}

void fit_disk(const ServeOptions& options, const MemoryPlan& plan, NodeOptions& node) {
    DiskHistoryOptions& history = node.disk_history;
    lower(history.archive.cache_bytes_max, plan.memory_bytes / 64);
    std::error_code unknown;
    const std::uint64_t disk_bytes = std::filesystem::space(options.data_dir, unknown).capacity;
    history.archive.keep_ns = options.history_ns;
    // Streams that reconnect and reads in several pages need the last changes in any case.
    constexpr std::int64_t readable_without_disk_ns = 60 * ns_per_s;
    history.archive.readable_ns =
        options.history_ns != 0 ? options.history_ns : readable_without_disk_ns;
    const std::uint64_t tenth_bytes = disk_bytes == 0 ? UINT64_MAX : disk_bytes / 10;
    history.archive.bytes_max =
        options.history_bytes.value_or(std::min(std::uint64_t{4} << 30U, tenth_bytes));
    history.old_bytes_max = std::max(tenth_bytes, history.archive.bytes_max);
    history.archive.file.sync = !options.unsafe_no_fsync;
    lower(history.backlog_bytes_max, plan.transit_bytes / 4);
    lower(history.index_bytes_max, plan.memory_bytes / 64);
    // Two more segments of the log.
    history.log_bytes = 2 * std::max(raft::WalOptions().segment_bytes, 4 * options.max_value_bytes);
    // On a small disk, the log of the busy stores would displace even the smallest histories.
    if (disk_bytes != 0) {
        lower(node.log_disk_bytes_max, std::max(disk_bytes / 10, 2 * history.log_bytes));
    }
}

}  // namespace

void set_replication_limits(const ServeOptions& options, const MemoryPlan& plan,
                            RaftThreadOptions& raft) {
    raft.replica.limits = plan.limits;
    raft.replica.limits->data_bytes_max =
        options.max_data_bytes.value_or(plan.limits.data_bytes_max);
    raft.replica.history = plan.history;
    raft.replica.token_bytes_max = plan.memory_bytes / 32;
    lower(raft.replica.stores_max, plan.memory_bytes >> 22U);  // one for each 4 MiB
    raft.replica.reads.range_bytes_max = plan.range_bytes;
    raft.replica.snapshots.entries_between = options.snapshot_entries;
    raft.replica.snapshots.entries_kept = options.snapshot_entries / 10;
    // Not max_value_bytes: other nodes, or the log, can have larger values.
    raft.transport.frame_bytes_max = 2 * fsm::value_bytes_max + (std::uint64_t{1} << 20U);
    fit_log(plan.log_bytes, raft);
    fit_disk(options, plan, raft.replica);
    fit_transit(plan.transit_bytes, options.max_value_bytes, raft);
}

}  // namespace cairn::server
