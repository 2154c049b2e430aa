#include "server/client/backup/backup_files.h"

#include <algorithm>
#include <chrono>
#include <filesystem>

#include <fcntl.h>

#include "raft/disk/data_directory.h"
#include "raft/disk/file_system.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/client/files/descriptor.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

// rclone and rsync fail if a file that they have listed vanishes. So a temporary name is only the
// second choice: for file systems without O_TMPFILE, and to replace a damaged file.
std::string publish_backup_file(const std::string& path, std::string_view bytes) {
    raft::FileSystem& files = raft::posix_file_system();
    const std::filesystem::path whole = path;
    const std::string directory = whole.parent_path();
    const Descriptor file(::open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    if (file.is_open() && (!write_whole(file.get(), bytes) || ::fsync(file.get()) != 0)) {
        return system_error(path);
    }
    const std::string unnamed = "/proc/self/fd/" + std::to_string(file.get());
    raft::IoResult<void> written;
    if (file.is_open() &&
        ::linkat(AT_FDCWD, unnamed.c_str(), AT_FDCWD, path.c_str(), AT_SYMLINK_FOLLOW) == 0) {
        if (::fsync(file.get()) != 0) {  // for its link count
            return system_error(path);
        }
        written = raft::give_to_owner_of_parent(path);
        written = written ? files.sync_directory(directory) : written;
    } else {
        written = raft::write_file_atomically(files, directory, whole.filename().string(), bytes);
        ::unlink((path + ".tmp").c_str());  // after a failure, it would keep the disk full
    }
    return written ? "" : path + ": " + written.error().message();
}

bool is_seen_by_all_copies(const std::string& path) {
    std::error_code error;
    const std::filesystem::file_time_type written = std::filesystem::last_write_time(path, error);
    return !error && written < std::chrono::file_clock::now() - std::chrono::minutes(61);
}

std::uint64_t next_backup_number(std::uint64_t last) {
    const std::int64_t now_ms = server::system_clock().utc_ns() / server::ns_per_ms;
    return std::max(last + 1, static_cast<std::uint64_t>(std::max<std::int64_t>(now_ms, 0)));
}

}  // namespace cairn::client
