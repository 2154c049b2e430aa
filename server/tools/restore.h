// Makes the data directory of one node of a new cluster from a backup, which is a snapshot file.
//
// Offline, on one thread; `directory` is new and locked by the caller. The identity is written
// last: a node doesn't start with an incomplete directory.
//
// Cluster time stands still between the backup and the new cluster's first leader, and so do TTLs.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "raft/disk/file_system.h"
#include "raft/disk/wal.h"
#include "server/settings/initial_cluster.h"
#include "server/tools/verify.h"

namespace cairn::server {

// Nodes restored from the same file with the same list get the same id; any other file or list
// makes another, and so do access tokens that are kept. Never 0. It is written into data
// directories, so the function can never change.
std::uint64_t restored_cluster_id(const InitialCluster& founders, const raft::SnapshotMeta& meta,
                                  const raft::SnapshotContent& content, bool has_tokens);

// Makes the content of the default store stand for the others too, for restored_cluster_id().
raft::SnapshotContent content_with_stores(raft::SnapshotContent content,
                                          const std::map<fsm::StoreId, LoadedSnapshot>& stores);

// Random.
struct RestoreNumbers {
    std::uint64_t disk_id = 0;
    std::uint64_t snapshot_salt = 0;
    std::uint64_t log_salt = 0;
};

// Writes the data directory of node `id`, one of the founders. The backup becomes the default
// store. Of the others in its catalog, only `stores` remain. Returns an empty string, or one line
// that says what failed. The sorted ids in `rejoining` become former members, as in a recovery.
std::string restore_backup(raft::FileSystem& files, const std::string& directory,
                           LoadedSnapshot backup, raft::NodeId id, const InitialCluster& founders,
                           const RestoreNumbers& numbers, const raft::WalOptions& log_sizes = {},
                           std::map<fsm::StoreId, LoadedSnapshot> stores = {},
                           const std::vector<raft::NodeId>& rejoining = {});

}  // namespace cairn::server
