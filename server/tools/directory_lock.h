// The lock that a running backup holds on its directory. For any thread; nothing waits.
#pragma once

#include <string>

#include "raft/base/descriptor.h"

namespace cairn::server {

// The lock lasts as long as the result. If that isn't open, errno says why; EWOULDBLOCK means that
// another backup has the lock.
Descriptor lock_backup_directory(const std::string& path);

// Call it once the backup has reached its cluster. Until then, the files that a crash has left
// without a checkpoint don't get one.
void mark_backup_running(const Descriptor& lock);

// Whether a process on this machine holds a marked lock. False if that is unknown.
bool has_running_backup(const std::string& path);

}  // namespace cairn::server
