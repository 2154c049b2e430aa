// Frees the entries that a snapshot or a checkpoint includes. The disk keeps all entries after the
// snapshot. It also keeps those that a member still needs (log_sender.h), until the node needs the
// space (server/node/resources/store_memory.h).
//
// Owned by the snapshot service, on the Raft thread; it is told the time. A log that is too large
// at the start is freed as it is applied: it may have been written with more memory, and may not
// fit beside the state that it leads to. The disk keeps those entries until a snapshot has them.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "raft/core/node.h"
#include "raft/core/storage.h"
#include "server/store/snapshot/snapshot_limits.h"

namespace cairn::server {

class LogTrimmer {
 public:
    // `snapshot_index`: of the newest snapshot on disk, here and below.
    LogTrimmer(raft::Node& node, raft::Storage& storage, const SnapshotLimits& limits,
               raft::Index snapshot_index);

    // Plans to free the entries that the snapshot includes, except for the newest.
    void plan(raft::Index snapshot_index);
    // Like plan(), for a checkpoint. It frees entries only from memory.
    void on_checkpoint(raft::Index index);
    // Keeps at most about `kept_bytes_max` of memory for freeable entries. It does nothing if no
    // entry can go, because each job for the disk splits a batch of appends.
    void shrink(raft::Index snapshot_index, std::size_t kept_bytes_max);
    // Frees the entries up to `index` on disk, even if a member needs them. A snapshot must
    // include them.
    void release_until(raft::Index index, std::int64_t now_ns);
    // Returns whether another turn is needed. `sent_index` is SnapshotSender::oldest_index().
    [[nodiscard]] bool turn(raft::Index snapshot_index, raft::Index sent_index,
                            std::int64_t now_ns);

    bool is_idle() const { return !trim_to_ && !keeps_on_disk_; }
    // At 1 or more, the log in memory needs a snapshot or a checkpoint.
    double fill(raft::Index snapshot_index) const;
    // The entries up to here needn't stay in memory.
    raft::Index freeable_index(raft::Index snapshot_index) const {
        return std::max({snapshot_index, checkpoint_index_, shed_index_});
    }
    // Whether a member can get all entries after the snapshot.
    bool continues(raft::Index snapshot_index) const;
    // Whether the log is kept for the member. The member must have been heard recently.
    bool waits_for(const raft::Progress& member, std::int64_t now_ns) const;

 private:
    raft::Index first_needed(raft::Index trimmed_index, raft::Index sent_index,
                             std::int64_t now_ns) const;
    void shed();
    bool trim(raft::Index snapshot_index, raft::Index first_needed);

    raft::Node& node_;
    raft::Storage& storage_;
    const SnapshotLimits limits_;
    std::optional<raft::Index> trim_to_;
    raft::Index released_index_ = 0;  // by release_until()
    std::int64_t released_at_ns_ = 0;
    // Whether the disk keeps entries before the snapshot that aren't in memory.
    bool keeps_on_disk_ = false;
    std::int64_t kept_since_ns_ = 0;
    std::int64_t next_release_ns_ = 0;
    raft::Index checkpoint_index_ = 0;
    raft::Index shed_until_ = 0;  // the end of the log at the start; 0: nothing is left to shed
    raft::Index shed_index_ = 0;  // the last entry that shed() has freed
};

}  // namespace cairn::server
