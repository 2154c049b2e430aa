#include "server/client/files/write_checks.h"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <filesystem>
#include <string_view>
#include <utility>

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "raft/disk/file_system.h"
#include "server/base/printable.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

server::Error error_at(const std::string& path, int number) {
    errno = number;
    return server::Error::refused(system_error(path));
}

std::string folder_above(const std::string& path) {
    const fs::path parent = fs::path(path).parent_path();
    return parent.empty() ? "." : parent.native();
}

bool are_in_one_folder(std::string_view one, std::string_view other) {
    return one.substr(0, one.rfind('/') + 1) == other.substr(0, other.rfind('/') + 1);
}

// The nearest entry above `path` that exists, or that can't be examined.
std::string existing_above(const std::string& path) {
    std::string above = folder_above(path);
    for (struct stat status{};
         above != "." && ::lstat(above.c_str(), &status) != 0 && errno == ENOENT;) {
        above = folder_above(above);
    }
    return above;
}

// Returns the attributes of statx(2), or 0 if the kernel doesn't say.
std::uint64_t attributes_of(const std::string& path) {
    struct statx status{};
    return ::statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW, 0, &status) == 0
               ? status.stx_attributes
               : 0;
}

server::Expected<> check_writable(const std::string& folder) {
    if (::faccessat(AT_FDCWD, (folder + "/").c_str(), W_OK | X_OK, AT_EACCESS) != 0) {
        return server::Error::refused(system_error(folder));
    }
    // Files get their names by a rename, which such a folder refuses.
    return (attributes_of(folder + "/") & STATX_ATTR_APPEND) != 0 ? error_at(folder, EPERM)
                                                                  : server::Expected<>();
}

// Whether the file system refuses a new file with this content. The file has no name, so trying
// leaves no trace.
bool has_no_space_for(const std::string& folder, std::string_view bytes) {
    const Descriptor trial(::open(folder.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    return (!trial.is_open() || !write_whole(trial.get(), bytes)) &&
           (errno == ENOSPC || errno == EDQUOT);
}

}  // namespace

server::Expected<> check_creation(const std::string& path) {
    if (path.size() >= PATH_MAX) {
        return server::Error::refused(server::in_quotes(path) +
                                      ": the path is longer than the system allows");
    }
    const std::string above = existing_above(path);
    RAFT_RETURN_IF_FAILED(check_writable(above));
    const std::int64_t name_bytes_max = ::pathconf(above.c_str(), _PC_NAME_MAX);
    for (const fs::path& part : fs::path(path).lexically_proximate(above)) {
        if (name_bytes_max > 0 && std::cmp_greater(part.native().size(), name_bytes_max)) {
            return error_at(path, ENAMETOOLONG);
        }
    }
    return {};
}

server::Expected<> CreationChecks::check(const std::string& path) {
    if (path.size() > passed_path_.size() || !are_in_one_folder(path, passed_path_)) {
        RAFT_RETURN_IF_FAILED(check_creation(path));
        passed_path_ = path;
    }
    return {};
}

server::Expected<> check_removal(const std::string& path) {
    const std::string folder = folder_above(path);
    RAFT_RETURN_IF_FAILED(check_writable(folder));
    struct stat above{};
    struct stat own{};
    if (::stat(folder.c_str(), &above) != 0 || ::lstat(path.c_str(), &own) != 0) {
        return server::Error::refused(system_error(path));
    }
    const uid_t user = ::geteuid();
    const bool is_sticky =
        (above.st_mode & S_ISVTX) != 0 && user != 0 && user != above.st_uid && user != own.st_uid;
    const std::uint64_t attributes = attributes_of(path);
    if (is_sticky || (attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND)) != 0) {
        return error_at(path, EPERM);
    }
    return (attributes & STATX_ATTR_MOUNT_ROOT) != 0 ? error_at(path, EBUSY) : server::Expected<>();
}

server::Expected<> check_access(const std::string& path, const server::FileAccess& access) {
    // This file has no name, so trying leaves no trace. Not all file systems have such files.
    const Descriptor trial(
        ::open(folder_above(path).c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    if (trial.is_open() ? access.apply_to(trial.get()) : access.has_assignable_owner()) {
        return {};
    }
    return server::Error::refused(
        system_error(path + ": can't keep its owner, group and permissions") +
        "; run the command as its owner or as root");
}

bool can_overwrite(const std::string& path) {
    struct stat status{};
    return ::lstat(path.c_str(), &status) == 0 && status.st_nlink == 1 &&
           ::faccessat(AT_FDCWD, path.c_str(), W_OK, AT_EACCESS) == 0 &&
           (attributes_of(path) & STATX_ATTR_APPEND) == 0;
}

DiskSpace::Free& DiskSpace::free_at(const std::string& path) {
    if (last_free_ != nullptr && are_in_one_folder(path, last_path_)) {
        return *last_free_;
    }
    const std::string folder = existing_above(path);
    struct stat status{};
    const auto [entry, is_new] =
        by_device_.try_emplace(::stat(folder.c_str(), &status) == 0 ? status.st_dev : 0);
    Free& room = entry->second;
    last_path_ = path;
    last_free_ = &room;
    struct statvfs system{};
    if (!is_new || ::statvfs(folder.c_str(), &system) != 0) {
        return room;
    }
    // A file system that doesn't count blocks or files reports 0 or -1, as the total or as the free
    // number. Only a trial tells that from a full one.
    const auto is_credible = [&](std::uint64_t available, std::uint64_t total,
                                 std::string_view trial) {
        return total != 0 && available <= total &&
               (available != 0 || has_no_space_for(folder, trial));
    };
    const std::uint64_t blocks =
        ::geteuid() == 0 ? std::max(system.f_bfree, system.f_bavail) : system.f_bavail;
    if (system.f_frsize != 0 && is_credible(blocks, system.f_blocks, "x")) {
        room.block_bytes = system.f_frsize;
        room.blocks = std::min(room.blocks, blocks);
    }
    if (is_credible(system.f_favail, system.f_files, "")) {
        room.files = std::min<std::uint64_t>(room.files, system.f_favail);
    }
    return room;
}

void DiskSpace::release(const std::string& path) {
    if (struct stat status{}; ::lstat(path.c_str(), &status) == 0 && status.st_nlink == 1) {
        Free& room = free_at(path);
        room.blocks += static_cast<std::uint64_t>(status.st_blocks) * S_BLKSIZE / room.block_bytes;
        ++room.files;
    }
}

server::Expected<> DiskSpace::take(const std::string& path, std::uint64_t size_bytes) {
    if (rlimit limit{}; ::getrlimit(RLIMIT_FSIZE, &limit) == 0 && size_bytes > limit.rlim_cur) {
        return error_at(path, EFBIG);
    }
    Free& room = free_at(path);
    const std::uint64_t blocks = (size_bytes + room.block_bytes - 1) / room.block_bytes;
    if (blocks > room.blocks || room.files == 0) {
        return error_at(path, ENOSPC);
    }
    room.blocks -= blocks;
    --room.files;
    return {};
}

}  // namespace cairn::client
