// Reads a full backup, which is a snapshot file. For any thread; blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "fsm/state_machine.h"
#include "raft/disk/file_system.h"
#include "raft/disk/snapshot_reader.h"
#include "server/base/expected.h"

namespace cairn::server {

// A snapshot file with its state.
struct LoadedSnapshot {
    raft::SnapshotMeta meta;
    raft::SnapshotContent content;
    std::uint64_t file_bytes = 0;
    fsm::StateMachine state;
};

// Reads and checks the whole file. `check_meta` runs before the content is read.
boost::system::result<LoadedSnapshot, raft::SnapshotFailure> load_snapshot(
    raft::FileSystem& files, const std::string& path,
    const std::function<Expected<>(const raft::SnapshotMeta&)>& check_meta);

// The size of the backup in a file of `etcdctl snapshot save`. None if the file has no such
// trailer, or can't be read.
std::optional<std::uint64_t> bytes_before_trailer(raft::File& file);

// Reads and checks a backup of any store. A file that is no backup counts as damaged.
Expected<LoadedSnapshot> read_backup(raft::FileSystem& files, const std::string& path);

}  // namespace cairn::server
