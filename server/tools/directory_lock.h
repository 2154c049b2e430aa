// The lock that a running backup holds on its directory. For any thread; nothing waits.
#pragma once

#include <string>

#include "raft/base/descriptor.h"

namespace cairn::server {

// The lock lasts as long as the result. If that isn't open, errno says why; EWOULDBLOCK means that
// another backup has the lock.
Descriptor lock_backup_directory(const std::string& path);

// Whether a process on this machine holds the lock. False if that is unknown.
bool has_running_backup(const std::string& path);

}  // namespace cairn::server
