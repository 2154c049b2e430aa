// The data directory that a restore fills. If the restore is killed, no node starts from a part of
// the data, and the next restore removes that part. For one thread; blocks.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "raft/disk/data_directory.h"
#include "server/base/expected.h"

namespace cairn::server {

// Locks the directory, and removes what an unfinished restore has left in it. Fails if it has other
// data.
Expected<std::unique_ptr<raft::DataDirectory>> open_restore_target(raft::FileSystem& files,
                                                                   const std::string& path);

// Calls `write` to make a data directory at another path, and moves its content to `target`. An
// error says how to repeat the restore.
Expected<> fill_restore_target(const raft::DataDirectory& target,
                               const std::function<Expected<>(const std::string& path)>& write);

}  // namespace cairn::server
