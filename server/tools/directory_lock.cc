#include "server/tools/directory_lock.h"

#include <cerrno>
#include <cstring>

#include <fcntl.h>
#include <sys/file.h>

namespace cairn::server {
namespace {

Descriptor open_backup_directory(const std::string& path) {
    return Descriptor(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

}  // namespace

Descriptor lock_backup_directory(const std::string& path) {
    Descriptor directory = open_backup_directory(path);
    if (!directory.is_open() || ::flock(directory.get(), LOCK_EX | LOCK_NB) != 0) {
        const int cause = errno;
        directory.close();
        errno = cause;
    }
    return directory;
}

// A reader can test a flock only by taking it, which would fail a backup that starts just then. So
// the backup also takes a record lock, which can be queried.
void mark_backup_running(const Descriptor& lock) {
    struct flock whole = {.l_type = F_RDLCK};
    // On a file system without such locks, readers only treat the backup as stopped.
    (void)::fcntl(lock.get(), F_OFD_SETLK, &whole);
}

bool has_running_backup(const std::string& path) {
    const Descriptor directory = open_backup_directory(path);
    struct flock whole = {.l_type = F_WRLCK};
    return directory.is_open() && ::fcntl(directory.get(), F_OFD_GETLK, &whole) == 0 &&
           whole.l_type != F_UNLCK;
}

Expected<Descriptor> lock_for_reading(const std::string& directory) {
    const std::string path = directory + "/lock";
    Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!file.is_open() && errno != ENOENT) {
        return Error::refused(path + ": " + std::strerror(errno));
    }
    if (file.is_open() && ::flock(file.get(), LOCK_SH | LOCK_NB) != 0) {
        return Error::refused(
            errno == EWOULDBLOCK
                ? directory + ": a running node is using this data directory; stop it first"
                : path + ": " + std::strerror(errno));
    }
    return file;
}

}  // namespace cairn::server
