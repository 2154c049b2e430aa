// Reads and writes etcd's snapshots. A snapshot is a bbolt file followed by its SHA-256; a copy of
// member/snap/db has no hash. These buckets matter:
//
//     key     revision -> mvccpb.KeyValue, for each change that hasn't been compacted
//     lease   id -> a protobuf message with the id (field 1) and the granted TTL in seconds (2)
//     meta    "finishedCompactRev", "scheduledCompactRev" -> revision
//     auth, authRoles, authUsers: see etcd_users.h
//
// A revision is its number, '_', the position in its transaction, and 't' for a deletion. Numbers
// and ids have 8 bytes, big-endian.
//
// Any thread; blocks.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "raft/disk/file_system.h"
#include "server/tools/etcd_import.h"
#include "server/tools/etcd_users.h"

namespace cairn::server {

struct EtcdSnapshotSummary {
    std::uint64_t file_bytes = 0;
    std::uint64_t keys = 0;
    std::uint64_t leases = 0;
    fsm::Index revision = 0;
    bool has_checksum = true;
    std::vector<std::string> warnings;  // about what couldn't be carried over

    // "4128 bytes, 2 keys and 1 lease at revision 7"
    std::string text() const;
};

struct ReadEtcdSnapshot {
    fsm::StateMachine state;  // without the users
    EtcdUsers users;
    EtcdSnapshotSummary summary;
};

// Looks only at the first bytes. Returns false if they can't be read.
bool is_etcd_snapshot(raft::FileSystem& files, const std::string& path);

// With a prefix, reads only the keys that start with it, and their leases. Needs memory for the
// state, the names of deleted keys, and about 50 MiB for sorting. An error's text can contain any
// bytes. Its kind is `damaged` if it is the file's fault, and not one of Cairn's limits.
Expected<ReadEtcdSnapshot> read_etcd_snapshot(raft::FileSystem& files, const std::string& path,
                                              std::string_view prefix);

// Writes to an empty file, and doesn't sync it. The bytes depend only on the state.
raft::IoResult<EtcdSnapshotSummary> write_etcd_snapshot(const fsm::StateMachine& state,
                                                        raft::File& file);

}  // namespace cairn::server
