// The data directory that a restore fills. If the restore is killed, no node starts from a part of
// the data, and the next restore removes that part. For one thread; blocks.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "raft/disk/data_directory.h"

namespace cairn::server {

// Locks the directory, and removes what an unfinished restore has left in it. Returns null, and
// `error` in one line, if it has other data or can't be used.
std::unique_ptr<raft::DataDirectory> open_restore_target(raft::FileSystem& files,
                                                         const std::string& path,
                                                         std::string& error);

// Calls `write` to make a data directory at another path, and moves its content to `target`. Both
// functions return an empty string, or an error in one line.
std::string fill_restore_target(const raft::DataDirectory& target,
                                const std::function<std::string(const std::string& path)>& write);

}  // namespace cairn::server
