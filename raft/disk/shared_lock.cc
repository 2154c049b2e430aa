#include "raft/disk/shared_lock.h"

#include <cerrno>
#include <cstring>

#include <fcntl.h>
#include <sys/file.h>

namespace cairn::raft {

std::unique_ptr<SharedLock> SharedLock::acquire(const std::string& directory, std::string& error) {
    const std::string path = directory + "/lock";
    auto lock = std::make_unique<SharedLock>();
    lock->file_ = Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!lock->file_.is_open() && errno != ENOENT) {
        error = path + ": " + std::strerror(errno);
        return nullptr;
    }
    if (lock->file_.is_open() && ::flock(lock->file_.get(), LOCK_SH | LOCK_NB) != 0) {
        error = errno == EWOULDBLOCK
                    ? directory + ": a running node is using this data directory; stop it first"
                    : path + ": " + std::strerror(errno);
        return nullptr;
    }
    return lock;
}

}  // namespace cairn::raft
