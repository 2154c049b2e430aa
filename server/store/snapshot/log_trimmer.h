// Frees the entries that a snapshot includes, except some for members that lag.
//
// Owned by the snapshot service, on the Raft thread; it is told the time. A log that is too large
// at the start is freed as it is applied: it may have been written with more memory, and may not
// fit beside the state that it leads to. The disk keeps those entries until a snapshot has them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "raft/core/node.h"
#include "raft/core/storage.h"
#include "server/store/snapshot/snapshot_limits.h"

namespace cairn::server {

class LogTrimmer {
 public:
    // `snapshot_index`: of the newest snapshot on disk, here and below.
    LogTrimmer(raft::Node& node, raft::Storage& storage, const SnapshotLimits& limits,
               raft::Index snapshot_index);

    // `sent_index`: the log must continue a snapshot that is being sent; at most `snapshot_index`.
    // It keeps at most about `kept_bytes_max` of memory that no member needs now.
    void plan(raft::Index snapshot_index, raft::Index sent_index, std::int64_t now_ns,
              std::size_t kept_bytes_max = SIZE_MAX);
    // Returns whether another turn is needed.
    [[nodiscard]] bool turn(raft::Index snapshot_index, raft::Index sent_index,
                            std::int64_t now_ns);

    // How close the size of the log is to needing a snapshot; more than 1: it needs one.
    double fill(raft::Index snapshot_index) const;
    // False while only the disk has some entries after the snapshot.
    bool continues(raft::Index snapshot_index) const { return snapshot_index >= shed_index_; }
    // See server/store/write/log_room.h.
    bool is_tight() const { return tight_since_ns_.has_value(); }
    // The logs of the node's other stores count, too.
    void set_share(std::size_t others_bytes) { others_bytes_ = others_bytes; }
    // Members with a bad disk, which the quorum doesn't need.
    void set_dispensable(std::vector<raft::NodeId> members) { dispensable_ = std::move(members); }
    // Whether keeping entries for this member would slow the writers for nothing.
    bool gives_up_on(raft::NodeId member) const;
    bool is_heard(raft::NodeId member, std::int64_t within_ns, std::int64_t now_ns) const;

 private:
    raft::Index target(raft::Index snapshot_index, raft::Index sent_index, std::int64_t now_ns,
                       std::size_t kept_bytes_max = SIZE_MAX) const;
    bool needs_log(const raft::Progress& member, std::int64_t now_ns) const;
    void shed();
    bool trim();

    raft::Node& node_;
    raft::Storage& storage_;
    const SnapshotLimits limits_;
    std::size_t others_bytes_ = 0;
    std::size_t log_bytes_due_;  // size of the log that triggers the next snapshot
    std::vector<raft::NodeId> dispensable_;
    std::optional<raft::Index> trim_to_;
    std::optional<std::int64_t> tight_since_ns_;
    raft::Index shed_until_ = 0;  // the end of the log at the start; 0: nothing is left to shed
    raft::Index shed_index_ = 0;  // the last entry that was freed without a snapshot
};

}  // namespace cairn::server
