// Turns the data directory of one survivor into that of a new cluster with one node, after the
// majority of a cluster is lost for good. Other nodes can then join.
//
// Offline, on one thread; the caller holds the directory's lock. The survivor keeps everything in
// its log, committed or not, because no other node can tell. Acknowledged writes that aren't in
// this log are lost. The new cluster has another id, so that the old members and this node refuse
// each other, and old ids return only by --rejoin. All stores are recovered, except those of which
// this node has no intact data.
//
// Nothing is deleted: the old data goes to DIR/before-recovery-N, a complete data directory. The
// new data is first written there too:
//
//     before-recovery-N/new-{stores,snapshot,log}   the new data, complete and durable, then
//     before-recovery-N/identity       a copy of the old identity
//     before-recovery-N/new-identity   marks that all of it is there
//     identity                         replaced by the new one: now the recovery is decided
//     stores, snapshot, wal            the old one moved aside, the new one into its place
//     before-recovery-N/new-identity   removed
//
// A crash before `identity` is replaced leaves the old directory unchanged, except for leftovers
// that the next attempt removes. After a later crash no node starts with the directory, because the
// log is missing or of another cluster, until another attempt has finished the recovery.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "raft/disk/file_system.h"
#include "raft/disk/wal.h"
#include "server/base/address.h"
#include "server/base/expected.h"

namespace cairn::server {

struct RecoverOptions {
    std::string data_dir = "./cairn-data";
    std::optional<Address> raft;  // address for other nodes; none: the old one
    bool confirmed = false;       // else nothing is changed
};

// Random.
struct RecoverNumbers {
    std::uint64_t cluster_id = 0;
    std::uint64_t disk_id = 0;
    std::uint64_t snapshot_salt = 0;
    std::uint64_t log_salt = 0;
};

enum class RecoverOutcome : std::uint8_t {
    done,
    finished,  // an earlier recovery that was interrupted
    planned,   // not confirmed; nothing was changed
    damaged,   // data that all stores need is corrupt; nothing was changed
    refused,   // impossible, or something failed
};

struct RecoverResult {
    RecoverOutcome outcome = RecoverOutcome::refused;
    std::string text;    // complete lines: what is or would be done
    std::string reason;  // one line: why it isn't
};

// `log_sizes` are those of the new log's segments.
RecoverResult recover_data_directory(raft::FileSystem& files, const RecoverOptions& options,
                                     const RecoverNumbers& numbers,
                                     const raft::WalOptions& log_sizes = {});

// Runs the command on the main thread, and returns an exit status; see tool_output.h.
Expected<int> run_recover(const RecoverOptions& options);

}  // namespace cairn::server
