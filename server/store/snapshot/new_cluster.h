// Creates the data of a new cluster that continues from the state of an old one: after a majority
// was lost (recover.h) or from a backup (restore.h).
//
// Offline, on one thread. Every node of the new cluster starts from the same snapshot, which
// includes the members, and an empty log. The caller writes DIR/identity.
//
// The old cluster may have used indexes that aren't in the state, and so may other clusters that
// were made from it. Clients hold them as ETags, fencing tokens and cursors. So the first leader
// continues at leap_index(): an old fencing token never wins, an old ETag never matches, and an old
// cursor reports a gap.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "fsm/state_machine.h"
#include "fsm/stores/catalog.h"
#include "raft/core/configuration.h"
#include "raft/core/types.h"
#include "raft/disk/file_system.h"
#include "raft/disk/wal.h"

namespace cairn::server {

// More than a cluster writes between two backups (115 days at 100,000 per second). Thousands of
// leaps fit into a number in JSON (2^53).
inline constexpr raft::Index index_leap = 1'000'000'000'000;

// The index after which a cluster continues that inherits the state at `inherited_index`. It grows
// by 200,000 a second since 2026. No cluster keeps up that rate, so it is higher than every index
// so far, whichever state is restored and however often. It stays below 10^14 until 2041, because
// Lua's JSON encoder writes only 14 digits. If the clock is obviously wrong, it is at least
// index_leap above `inherited_index`.
//
// Releases before cluster version 11 took the microseconds since 1970. A state with such an index
// keeps that clock, which stays below 2^53 until the year 2255.
raft::Index leap_index(raft::Index inherited_index, std::int64_t utc_ns);
// Returns a time (UTC) by which a restored cluster with this index had begun, if its clock was
// right.
std::int64_t latest_leap_ns(raft::Index index);

struct ClusterBeginning {
    std::uint64_t cluster_id = 0;
    raft::NodeId node_id = 0;
    raft::LogPosition last;  // the last entry that `state` includes
    raft::Term term = 0;     // at least last.term
    raft::Configuration configuration;
    // See SnapshotOptions and WalOptions. They differ, because backups contain the snapshot's.
    std::uint64_t snapshot_salt = 0;
    std::uint64_t log_salt = 0;
    fsm::StoreId store = fsm::default_store_id;
};

// Creates both directories, durably. They must be missing or empty. Only the segment sizes of
// `sizes` count. The log also begins the other `stores`, whose first snapshots the caller writes.
// Returns an empty string, or an error in one line.
std::string write_cluster_beginning(raft::FileSystem& files, const std::string& snapshot_directory,
                                    const std::string& log_directory,
                                    const ClusterBeginning& beginning, fsm::StateMachine state,
                                    const raft::WalOptions& sizes = {},
                                    std::span<const ClusterBeginning> stores = {});

// Only the snapshot, which is then the one file in `directory`. Errors are as above.
std::string write_first_snapshot(raft::FileSystem& files, const std::string& directory,
                                 const ClusterBeginning& beginning, fsm::StateMachine& state);

// The position of the new cluster's first snapshot, for Identity::committed.
raft::CommittedEntry inherited_entry(const raft::LogPosition& last);

}  // namespace cairn::server
