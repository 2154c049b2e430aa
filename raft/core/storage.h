// Makes a node's log durable. Called on the Raft thread; the implementation
// (raft/disk/disk_thread.h) writes elsewhere and reports on the Raft thread, in order. It never
// reports a failure, as that ends the process.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "raft/core/types.h"

namespace cairn::raft {

struct PersistBatch {
    GroupId group = 0;
    Sequence sequence = 0;
    std::optional<HardState> hard_state;
    std::vector<Entry> entries;
};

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
    virtual LogState log_state() const { return LogState::intact; }
    // Replaces the log with `content`, whose entries begin at `log_start`. It must include the
    // effect of all submitted batches, which then count as durable. Its sequence is ignored.
    virtual void rewrite_log(const PersistBatch& /*content*/, Index /*log_start*/) {}
    // Little space is left: reject writes that store anything, so that deletes can still be logged.
    virtual bool is_full() const { return false; }
    // Moving average of the time for a write with its sync; 0: unknown.
    virtual std::int64_t recent_append_ns() const { return 0; }
};

}  // namespace cairn::raft
