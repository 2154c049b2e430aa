// Makes a node's log durable. Called on the Raft thread; the implementation
// (raft/disk/disk_thread.h) writes elsewhere and reports on the Raft thread, in order. It never
// reports a failure, as that ends the process.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "raft/core/types.h"

namespace cairn::raft {

struct PersistBatch {
    GroupId group = 0;
    Sequence sequence = 0;
    std::optional<HardState> hard_state;
    std::vector<Entry> entries;
    Index checkpoint = 0;  // see Ready

    // About what the entries take in the log.
    std::uint64_t entry_bytes() const {
        std::uint64_t bytes = 0;
        for (const Entry& entry : entries) {
            bytes += sizeof(Entry) + entry.payload.size();
        }
        return bytes;
    }
};

// All that the log must have of one group.
struct GroupLog {
    GroupId group = 0;
    HardState hard_state;
    Index log_start = 0;  // the index of the first entry, also if there is none
    std::vector<Entry> entries;
};

// These entries keep the oldest segments of the log from being recycled.
struct OldEntries {
    std::uint64_t log_bytes = 0;  // of all segments
    // Each group's last entry that is needed in the older half of the segments.
    std::map<GroupId, Index> last_index;
    // The same for the segments that Storage::purge_log() is waiting to delete.
    std::map<GroupId, Index> blocking_purge;
    std::uint64_t finished_purge = 0;  // the latest purge's number, once it has finished; else 0
};

// The log's disk at one moment.
struct LogSpace {
    std::uint64_t free_bytes = UINT64_MAX;  // of the file system; the maximum if it doesn't say
    std::uint64_t file_bytes = 0;           // of the log, with its reserves
};

// What the log does at the limit for its files.
enum class LogLimit : std::uint8_t {
    soft,  // it keeps no reserve beyond the limit, but makes one if an append needs it
    hard,  // it adds no file, and is full instead
};

// As `first_needed`: the group is gone for good, with its term and vote.
inline constexpr Index release_all = ~Index{0};

enum class LogState : std::uint8_t {
    intact,
    damaged,    // a file is missing or corrupt; batches wait for rewrite_log()
    rewriting,  // rewrite_log() is in progress
};

class Storage {
 public:
    virtual ~Storage() = default;
    // Node::on_persisted(batch.sequence) follows once the batch is durable.
    virtual void submit(PersistBatch batch) = 0;
    // Entries of the group below `first_needed` are no longer needed.
    virtual void release(GroupId group, Index first_needed) = 0;
    // All earlier entries of the group are void; the next one has index `log_start`.
    virtual void reset_log(GroupId group, Index log_start) = 0;
    // Reads a part of the log back. Damage shows in log_state() later.
    virtual void check_log() {}
    virtual bool is_checking_log() const { return false; }
    virtual LogState log_state() const { return LogState::intact; }
    // Replaces the log with `content`, which has every group. It must include the effect of all
    // submitted batches, which then count as durable.
    // NOLINTNEXTLINE(performance-unnecessary-value-param)
    virtual void rewrite_log(std::vector<GroupLog> /*content*/) {}
    // Continues the log in a new file, and deletes all present files once their entries are
    // released. Each check_log() does a step. `number` counts the calls, from 1.
    virtual void purge_log(std::uint64_t /*number*/) {}
    // As it was at the last check_log() or measurement, or when the disk was last found full.
    virtual OldEntries old_entries() const { return {}; }

    // Begins a measurement, which waits for no other work than the append in progress.
    // take_space() returns the result once.
    virtual void measure_space() {}
    virtual std::optional<LogSpace> take_space() { return std::nullopt; }
    // How much of its files the log uses, with the submitted entries that it has yet to write.
    virtual std::uint64_t used_bytes() const { return 0; }

    // On a short disk, the log keeps few segments in reserve, from the next check_log() on.
    virtual void set_disk_short(bool /*is_short*/) {}
    // Otherwise it keeps released segments of up to this size for reuse, if that is more than its
    // options say. It also counts from the next check_log() on.
    virtual void set_reusable_bytes(std::uint64_t /*bytes*/) {}
    // Limits the size of the log's files.
    virtual void set_log_bytes_max(std::uint64_t /*bytes*/, LogLimit /*limit*/) {}
    // Little space is left: reject writes that store anything, so that deletes can still be logged.
    virtual bool is_full() const { return false; }
    // Moving average of the time for a write with its sync; 0: unknown.
    virtual std::int64_t recent_append_ns() const { return 0; }
};

}  // namespace cairn::raft
