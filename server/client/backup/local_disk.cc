#include "server/client/backup/local_disk.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include <fcntl.h>
#include <sys/stat.h>

#include "raft/base/descriptor.h"
#include "raft/disk/file_system.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

// rclone and rsync fail if a file that they have listed vanishes. So a temporary name is only the
// second choice: for file systems without O_TMPFILE, and to replace a damaged file.
server::Expected<> LocalDisk::publish(const std::string& path, std::string_view bytes) {
    const std::filesystem::path whole = path;
    const std::string directory = whole.parent_path();
    const Descriptor file(::open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    if (file.is_open() && (!write_whole(file.get(), bytes) || ::fsync(file.get()) != 0)) {
        return system_failure(path);
    }
    const std::string unnamed = "/proc/self/fd/" + std::to_string(file.get());
    raft::IoResult<void> written;
    if (file.is_open() &&
        ::linkat(AT_FDCWD, unnamed.c_str(), AT_FDCWD, path.c_str(), AT_SYMLINK_FOLLOW) == 0) {
        if (::fsync(file.get()) != 0) {  // for its link count
            return system_failure(path);
        }
        written = raft::give_to_owner_of_parent(path);
        written = written ? files().sync_directory(directory) : written;
    } else {
        written = raft::write_file_atomically(files(), directory, whole.filename().string(), bytes);
        ::unlink((path + ".tmp").c_str());  // after a failure, it would keep the disk full
    }
    return server::with_path(path, written);
}

std::optional<LocalDisk::Status> LocalDisk::status(const std::string& path) {
    struct stat found{};
    if (::stat(path.c_str(), &found) != 0) {
        return std::nullopt;
    }
    const std::int64_t written_s =
        std::clamp<std::int64_t>(found.st_mtim.tv_sec, 0, INT64_MAX / server::ns_per_s - 1);
    return Status{
        static_cast<std::uint64_t>(found.st_size),
        server::system_clock().utc_ns() - written_s * server::ns_per_s - found.st_mtim.tv_nsec,
        found.st_ino};
}

server::Expected<> LocalDisk::adopt(const std::string& from, const std::string& to) {
    const bool is_moved = ::chmod(from.c_str(), 0600) == 0 &&
                          ::rename(from.c_str(), to.c_str()) == 0 &&
                          raft::give_to_owner_of_parent(to);
    return is_moved ? server::Expected<>() : system_failure(to);
}

server::Expected<> LocalDisk::remove(const std::string& path) {
    return ::unlink(path.c_str()) == 0 || errno == ENOENT ? server::Expected<>()
                                                          : system_failure(path);
}

void LocalDisk::remove_if_empty(const std::string& folder) {
    ::rmdir(folder.c_str());
}

}  // namespace cairn::client
