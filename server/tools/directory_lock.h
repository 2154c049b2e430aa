// The locks that a running backup and the offline tools hold on directories. For any thread;
// nothing waits.
#pragma once

#include <string>

#include "raft/base/descriptor.h"
#include "server/base/expected.h"

namespace cairn::server {

// The lock lasts as long as the result. If that isn't open, errno says why; EWOULDBLOCK means that
// another backup has the lock.
Descriptor lock_backup_directory(const std::string& path);

// Call it once the backup has reached its cluster. Until then, the files that a crash has left
// without a checkpoint don't get one.
void mark_backup_running(const Descriptor& lock);

// Whether a process on this machine holds a marked lock. False if that is unknown.
bool has_running_backup(const std::string& path);

// Fails if a node uses the data directory, and keeps nodes out while the result is open. Several
// tools can hold this lock. It writes nothing, so it also works on read-only media. A directory
// without a lock file counts as unused.
Expected<Descriptor> lock_for_reading(const std::string& directory);

}  // namespace cairn::server
