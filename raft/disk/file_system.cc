#include "raft/disk/file_system.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "raft/disk/file_disposer.h"

namespace cairn::raft {
namespace {

using boost::system::error_code;

error_code last_error() {
    return {errno, boost::system::system_category()};
}

// For system calls that return 0 or -1.
IoResult<void> result_of(int returned) {
    return returned == 0 ? IoResult<void>() : last_error();
}

// Repeats a system call that a signal interrupted.
template <class Call>
auto uninterrupted(Call call) {
    auto result = call();
    while (result == -1 && errno == EINTR) {
        result = call();
    }
    return result;
}

// Like `chattr +C`, on btrfs. The file loses btrfs's checksums, which btrfs needs to choose between
// mirrors, so this is only done on a single device. If it fails, the file stays copy-on-write.
void exempt_from_copy_on_write(int empty_file) {
    struct statfs system{};
    btrfs_ioctl_fs_info_args info{};
    int flags = 0;
    if (::fstatfs(empty_file, &system) == 0 && system.f_type == BTRFS_SUPER_MAGIC &&
        ::ioctl(empty_file, BTRFS_IOC_FS_INFO, &info) == 0 && info.num_devices == 1 &&
        ::ioctl(empty_file, FS_IOC_GETFLAGS, &flags) == 0) {
        flags = (flags | FS_NOCOW_FL) & ~FS_COMPR_FL;
        ::ioctl(empty_file, FS_IOC_SETFLAGS, &flags);
    }
}

class PosixFile final : public File {
 public:
    explicit PosixFile(int number) : descriptor_(number) {}

    IoResult<void> write_at(std::uint64_t offset,
                            std::span<const std::string_view> parts) override {
        if (blocks_ != nullptr) {
            return write_blocks(offset, parts);
        }
        std::array<iovec, 512> vectors;  // below IOV_MAX, and small enough for the stack
        while (!parts.empty()) {
            const auto some = parts.first(std::min(parts.size(), vectors.size()));
            parts = parts.subspan(some.size());
            std::ranges::transform(some, vectors.begin(), [](std::string_view part) {
                return iovec{const_cast<char*>(part.data()), part.size()};
            });
            RAFT_RETURN_IF_FAILED(write_all(offset, std::span(vectors).first(some.size())));
        }
        return {};
    }

    IoResult<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) override {
        IoResult<void> result;
        out.clear();
        out.resize_and_overwrite(size, [&](char* data, std::size_t /*capacity*/) {
            std::size_t filled = 0;
            for (ssize_t count = 1; count > 0 && filled < size;) {
                count = uninterrupted([&] {
                    return ::pread(descriptor_.get(), data + filled, size - filled,
                                   static_cast<off_t>(offset + filled));
                });
                result = count < 0 ? last_error() : IoResult<void>();
                filled = count < 0 ? 0 : filled + static_cast<std::size_t>(count);
            }
            return filled;
        });
        return result;
    }

    IoResult<void> sync() override {
        return result_of(uninterrupted([&] { return ::fdatasync(descriptor_.get()); }));
    }

    void start_writeback(std::uint64_t bytes) override {
        ::sync_file_range(descriptor_.get(), 0, static_cast<off_t>(bytes), SYNC_FILE_RANGE_WRITE);
    }

    IoResult<std::uint64_t> size() override {
        struct stat status{};
        RAFT_RETURN_IF_FAILED(result_of(::fstat(descriptor_.get(), &status)));
        return static_cast<std::uint64_t>(status.st_size);
    }

    void write_whole_blocks() override {
        blocks_ = std::make_unique_for_overwrite<Blocks>();
        is_direct_ = ::fcntl(descriptor_.get(), F_SETFL, O_DIRECT) == 0;
        if (const IoResult<std::uint64_t> bytes = size(); bytes && *bytes == 0) {
            exempt_from_copy_on_write(descriptor_.get());
        }
    }

    void drop_cache() override { ::posix_fadvise(descriptor_.get(), 0, 0, POSIX_FADV_DONTNEED); }

 private:
    static constexpr std::size_t block_bytes = 4096;
    // Aligned as O_DIRECT requires. Between writes, it begins with the last incomplete block.
    struct alignas(block_bytes) Blocks : std::array<char, 256 * block_bytes> {};

    IoResult<void> write_blocks(std::uint64_t offset, std::span<const std::string_view> parts) {
        char* const buffer = blocks_->data();
        std::size_t filled = offset % block_bytes;
        const bool continues = std::exchange(written_to_, 0) == offset;
        offset -= filled;
        if (filled != 0 && !continues) {
            RAFT_RETURN_IF_FAILED(read_block(offset));
        }
        for (std::string_view part : parts) {
            while (!part.empty()) {
                const std::size_t copied = part.copy(buffer + filled, blocks_->size() - filled);
                part.remove_prefix(copied);
                filled += copied;
                if (filled == blocks_->size()) {
                    iovec all{buffer, std::exchange(filled, 0)};
                    RAFT_RETURN_IF_FAILED(write_all(offset, {&all, 1}));
                }
            }
        }
        const std::uint64_t end = offset + filled;
        const std::size_t incomplete = filled % block_bytes;
        const std::size_t padding = (block_bytes - incomplete) % block_bytes;
        std::memset(buffer + filled, 0, padding);
        iovec rest{buffer, filled + padding};
        RAFT_RETURN_IF_FAILED(write_all(offset, {&rest, 1}));
        std::memmove(buffer, buffer + filled - incomplete, incomplete);
        written_to_ = end;
        return {};
    }

    IoResult<void> read_block(std::uint64_t offset) {
        const ssize_t count = transfer([&] {
            return ::pread(descriptor_.get(), blocks_->data(), block_bytes,
                           static_cast<off_t>(offset));
        });
        if (count < 0) {
            return last_error();
        }
        return count == block_bytes
                   ? IoResult<void>()
                   : boost::system::errc::make_error_code(boost::system::errc::io_error);
    }

    // Some file systems accept O_DIRECT but need larger blocks. They use the page cache instead.
    template <class Call>
    ssize_t transfer(Call call) {
        const ssize_t result = uninterrupted(call);
        const bool retries = result < 0 && errno == EINVAL && std::exchange(is_direct_, false) &&
                             ::fcntl(descriptor_.get(), F_SETFL, 0) == 0;
        return retries ? uninterrupted(call) : result;
    }

    // Writes all of `left` and advances `offset`.
    IoResult<void> write_all(std::uint64_t& offset, std::span<iovec> left) {
        while (!left.empty()) {
            const ssize_t result = transfer([&] {
                return ::pwritev(descriptor_.get(), left.data(), static_cast<int>(left.size()),
                                 static_cast<off_t>(offset));
            });
            if (result < 0) {
                return last_error();
            }
            auto written = static_cast<std::size_t>(result);
            offset += written;
            while (!left.empty() && written >= left.front().iov_len) {
                written -= left.front().iov_len;
                left = left.subspan(1);
            }
            if (!left.empty()) {
                if (result == 0) {
                    return boost::system::errc::make_error_code(boost::system::errc::io_error);
                }
                left.front().iov_base = static_cast<char*>(left.front().iov_base) + written;
                left.front().iov_len -= written;
            }
        }
        return {};
    }

    Descriptor descriptor_;
    std::unique_ptr<Blocks> blocks_;  // null until write_whole_blocks()
    std::uint64_t written_to_ = 0;    // the end of the last write; 0 if it failed
    bool is_direct_ = false;
};

// "/a/b" -> "/a", "b" -> ".", "/a" -> "/".
std::string parent_of(const std::string& path) {
    const std::size_t slash = path.find_last_of('/');
    if (slash == std::string::npos) {
        return ".";
    }
    return slash == 0 ? "/" : path.substr(0, slash);
}

int open_directory(const std::string& path) {
    return uninterrupted([&] { return ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); });
}

// The device of the directory that holds `path`, or of the nearest one above that exists.
dev_t device_above(std::string path) {
    struct stat status{};
    do {
        path = parent_of(path);
    } while (::stat(path.c_str(), &status) != 0 && path != "/" && path != ".");
    return status.st_dev;
}

class PosixFileLock final : public FileLock {
 public:
    PosixFileLock(int number, std::string path)
        : descriptor_(number), path_(std::move(path)), device_(device_above(path_)) {}

    State state() const override {
        struct stat locked{};
        struct stat named{};
        if (::fstat(descriptor_.get(), &locked) == 0 && ::stat(path_.c_str(), &named) == 0 &&
            locked.st_ino == named.st_ino && locked.st_dev == named.st_dev) {
            return State::held;
        }
        return device_above(path_) == device_ ? State::deleted : State::unmounted;
    }

 private:
    Descriptor descriptor_;
    const std::string path_;
    const dev_t device_;
};

class PosixFileSystem final : public FileSystem {
 public:
    IoResult<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
        int flags = O_CLOEXEC;
        switch (mode) {
            case OpenMode::read:
                flags |= O_RDONLY;
                break;
            case OpenMode::read_write:
                flags |= O_RDWR;
                break;
            case OpenMode::create_new:
                flags |= O_RDWR | O_CREAT | O_EXCL;
                break;
        }
        const int number = uninterrupted([&] { return ::open(path.c_str(), flags, 0600); });
        if (number < 0) {
            return last_error();
        }
        std::unique_ptr<File> file = std::make_unique<PosixFile>(number);
        if (mode == OpenMode::create_new) {
            RAFT_RETURN_IF_FAILED(give_to_owner_of_parent(path));
        }
        return file;
    }

    IoResult<void> create_directories(const std::string& path) override {
        for (std::size_t end = path.find('/', 1);; end = path.find('/', end + 1)) {
            const std::string directory = path.substr(0, end);
            if (::mkdir(directory.c_str(), 0700) == 0) {
                RAFT_RETURN_IF_FAILED(give_to_owner_of_parent(directory));
                RAFT_RETURN_IF_FAILED(sync_directory(parent_of(directory)));
            } else if (errno != EEXIST) {
                return last_error();
            }
            if (end == std::string::npos) {
                break;
            }
        }
        struct stat status{};
        RAFT_RETURN_IF_FAILED(result_of(::stat(path.c_str(), &status)));
        if (!S_ISDIR(status.st_mode)) {
            return boost::system::errc::make_error_code(boost::system::errc::not_a_directory);
        }
        return {};
    }

    IoResult<void> rename(const std::string& from, const std::string& to) override {
        return result_of(::rename(from.c_str(), to.c_str()));
    }

    IoResult<void> remove(const std::string& path) override {
        Descriptor file(is_freed_in_steps(path) ? ::open(path.c_str(), O_WRONLY | O_CLOEXEC) : -1);
        RAFT_RETURN_IF_FAILED(result_of(::unlink(path.c_str())));
        Descriptor directory(file.is_open() ? open_directory(parent_of(path)) : -1);
        if (directory.is_open()) {
            disposer_.dispose(std::move(file), std::move(directory));
        }
        return {};
    }

    IoResult<void> remove_tree(const std::string& path) override {
        std::error_code error;
        std::filesystem::remove_all(path, error);
        return error ? IoResult<void>(error_code(error.value(), boost::system::system_category()))
                     : IoResult<void>();
    }

    IoResult<bool> exists(const std::string& path) override {
        struct stat status{};
        if (::lstat(path.c_str(), &status) == 0) {
            return true;
        }
        if (errno == ENOENT) {
            return false;
        }
        return {boost::system::in_place_error, last_error()};
    }

    IoResult<std::vector<std::string>> list(const std::string& directory) override {
        std::error_code error;
        std::vector<std::string> names;
        for (std::filesystem::directory_iterator entry(directory, error), end;
             !error && entry != end; entry.increment(error)) {
            names.push_back(entry->path().filename().string());
        }
        if (error) {
            return error_code(error.value(), boost::system::system_category());
        }
        std::ranges::sort(names);
        return names;
    }

    IoResult<void> sync_directory(const std::string& directory) override {
        const Descriptor descriptor(open_directory(directory));
        if (!descriptor.is_open()) {
            return last_error();
        }
        return result_of(uninterrupted([&] { return ::fsync(descriptor.get()); }));
    }

    std::optional<std::uint64_t> free_bytes(const std::string& directory) override {
        struct statvfs status{};
        const int result = uninterrupted([&] { return ::statvfs(directory.c_str(), &status); });
        // File systems without such figures report 0 or -1.
        if (result != 0 || status.f_blocks == 0 || status.f_frsize == 0 ||
            status.f_bavail > UINT64_MAX / 2 / status.f_frsize) {
            return std::nullopt;
        }
        return std::uint64_t{status.f_bavail} * status.f_frsize;
    }

    IoResult<std::unique_ptr<FileLock>> lock(const std::string& path) override {
        Descriptor file(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
        if (!file.is_open() || ::flock(file.get(), LOCK_EX | LOCK_NB) != 0) {
            return last_error();
        }
        std::unique_ptr<FileLock> lock = std::make_unique<PosixFileLock>(file.release(), path);
        // The process that had the lock may just have removed the file.
        if (lock->state() != FileLock::State::held) {
            return boost::system::errc::make_error_code(boost::system::errc::operation_would_block);
        }
        RAFT_RETURN_IF_FAILED(give_to_owner_of_parent(path));
        return lock;
    }

 private:
    // On a nearly full disk, the caller may need the space at once.
    bool is_freed_in_steps(const std::string& path) {
        constexpr std::uint64_t spare_bytes = 256U << 20;
        struct stat status{};
        return ::lstat(path.c_str(), &status) == 0 && status.st_size > FileDisposer::step_bytes &&
               free_bytes(parent_of(path)) >
                   static_cast<std::uint64_t>(status.st_size) + spare_bytes;
    }

    FileDisposer disposer_;
};

}  // namespace

FileSystem& posix_file_system() {
    static PosixFileSystem files;
    return files;
}

// That user can replace the name at any time, so the checks and the change use one descriptor: a
// link to a file elsewhere is never given away.
IoResult<void> give_to_owner_of_parent(const std::string& path) {
    if (::geteuid() != 0) {
        return {};
    }
    const Descriptor parent(open_directory(parent_of(path)));
    struct stat owner{};
    if (!parent.is_open() || ::fstat(parent.get(), &owner) != 0) {
        return last_error();
    }
    if (owner.st_uid == 0) {
        return {};
    }
    const std::string name = path.substr(path.find_last_of('/') + 1);
    const Descriptor file(::openat(parent.get(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    struct stat status{};
    if (!file.is_open() || ::fstat(file.get(), &status) != 0) {
        return last_error();
    }
    const bool is_plain =
        S_ISDIR(status.st_mode) || (S_ISREG(status.st_mode) && status.st_nlink == 1);
    if (is_plain && ::fchownat(file.get(), "", owner.st_uid, owner.st_gid, AT_EMPTY_PATH) != 0 &&
        errno != EPERM && errno != EINVAL) {
        return last_error();
    }
    return {};
}

bool is_disk_full(const error_code& error) {
    return error == boost::system::errc::no_space_on_device ||
           error == error_code(EDQUOT, boost::system::system_category());
}

bool is_missing(const error_code& error) {
    return error == boost::system::errc::no_such_file_or_directory;
}

IoResult<std::string> read_file_head(FileSystem& files, const std::string& path,
                                     std::uint64_t bytes_max) {
    const IoResult<std::unique_ptr<File>> file = files.open(path, FileSystem::OpenMode::read);
    RAFT_RETURN_IF_FAILED(file);
    const IoResult<std::uint64_t> size = (*file)->size();
    RAFT_RETURN_IF_FAILED(size);
    std::string head;
    RAFT_RETURN_IF_FAILED((*file)->read_at(0, std::min(*size, bytes_max), head));
    return head;
}

IoResult<void> write_file_atomically(FileSystem& files, const std::string& directory,
                                     const std::string& name, std::string_view bytes) {
    const std::string path = directory + "/" + name;
    const std::string temporary = path + ".tmp";
    const IoResult<bool> left_over = files.exists(temporary);
    RAFT_RETURN_IF_FAILED(left_over);
    if (*left_over) {
        RAFT_RETURN_IF_FAILED(files.remove(temporary));
    }
    IoResult<std::unique_ptr<File>> file = files.open(temporary, FileSystem::OpenMode::create_new);
    RAFT_RETURN_IF_FAILED(file);
    RAFT_RETURN_IF_FAILED((*file)->write_at(0, {&bytes, 1}));
    RAFT_RETURN_IF_FAILED((*file)->sync());
    RAFT_RETURN_IF_FAILED(files.rename(temporary, path));
    return files.sync_directory(directory);
}

}  // namespace cairn::raft
