// The file operations of Raft's storage. Tests and the simulation implement them with a disk that
// loses unsynced writes, flips bits, fails or is full.
//
// Used by one thread at a time. Nothing is buffered or retried.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <boost/system/error_code.hpp>
#include <boost/system/result.hpp>

namespace cairn::raft {

template <class T>
using IoResult = boost::system::result<T>;

// Returns the error, if any, from the calling function, whose result is an IoResult as well.
#define RAFT_RETURN_IF_FAILED(operation)                              \
    do {                                                              \
        if (const auto& outcome_ = (operation); !outcome_) {          \
            return {boost::system::in_place_error, outcome_.error()}; \
        }                                                             \
    } while (false)

// One open file. Destroying it closes it.
class File {
 public:
    virtual ~File() = default;

    // Writes all parts one after the other at `offset`; a short write is continued.
    virtual IoResult<void> write_at(std::uint64_t offset,
                                    std::span<const std::string_view> parts) = 0;
    // Reads `size` bytes at `offset` into `out`; fewer only at the end of the file, and none after
    // an error.
    virtual IoResult<void> read_at(std::uint64_t offset, std::size_t size, std::string& out) = 0;
    // Makes data, and the size when it changed, durable (fdatasync).
    virtual IoResult<void> sync() = 0;
    // A hint to begin writing the first `bytes` (not 0) to the disk. sync() reports any failure.
    virtual void start_writeback(std::uint64_t /*bytes*/) {}
    virtual IoResult<std::uint64_t> size() = 0;
    // For a log: from now on the file isn't read, and a write may also fill the rest of its last
    // block of 4096 bytes with zeros. Writes can then bypass the page cache, which would have to
    // read an evicted block from the disk before it changes a part of it. A file that is still
    // empty is also exempted from copy-on-write where that is safe, so that overwriting needs no
    // room.
    virtual void write_whole_blocks() {}
    // Asks the system to read the file from the disk again. Unsynced writes stay in the cache.
    virtual void drop_cache() {}
};

// An exclusive lock of a file. Destroying it gives the lock back.
class FileLock {
 public:
    enum class State : std::uint8_t {
        held,
        deleted,    // the file has lost its name, so another process can lock a new one
        unmounted,  // the path leads to another file system
    };

    virtual ~FileLock() = default;
    virtual State state() const { return State::held; }
};

class FileSystem {
 public:
    virtual ~FileSystem() = default;

    enum class OpenMode { read, read_write, create_new };

    // create_new fails when the file exists. Files are made with mode 0600.
    virtual IoResult<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) = 0;
    // Makes `path` and its parents with mode 0700, durably; it may exist.
    virtual IoResult<void> create_directories(const std::string& path) = 0;
    virtual IoResult<void> rename(const std::string& from, const std::string& to) = 0;
    // The space of a large file may become free a little later, unless the disk is nearly full.
    virtual IoResult<void> remove(const std::string& path) = 0;
    // Removes a directory with all that it contains, not durably; it may be missing.
    virtual IoResult<void> remove_tree(const std::string& path) = 0;
    virtual IoResult<bool> exists(const std::string& path) = 0;
    // Names (not paths) of the entries of a directory, sorted; without "." and "..".
    virtual IoResult<std::vector<std::string>> list(const std::string& directory) = 0;
    // Makes creations, renames and removals in `directory` durable.
    virtual IoResult<void> sync_directory(const std::string& directory) = 0;
    // Free space for `directory`; empty when unknown.
    virtual std::optional<std::uint64_t> free_bytes(const std::string& /*directory*/) {
        return std::nullopt;
    }
    // Creates the file if it is missing. Fails with operation_would_block if another process has
    // the lock. A file system that no other process sees needs no lock.
    virtual IoResult<std::unique_ptr<FileLock>> lock(const std::string& /*path*/) {
        return std::make_unique<FileLock>();
    }
};

// The operating system's files. What it creates gets give_to_owner_of_parent().
FileSystem& posix_file_system();

// If this process runs as root in another user's directory, makes that user the owner of `path`: a
// service must be able to use what an administrator made for it. Does nothing where that isn't
// permitted, as in a container without the capability.
IoResult<void> give_to_owner_of_parent(const std::string& path);

// Whether the error says that the disk (or the quota) is full.
bool is_disk_full(const boost::system::error_code& error);

// Whether the error says that a file or its directory doesn't exist.
bool is_missing(const boost::system::error_code& error);

// Returns the file's content, but at most its first `bytes_max`.
IoResult<std::string> read_file_head(FileSystem& files, const std::string& path,
                                     std::uint64_t bytes_max);

// Replaces the file's content with `bytes`. After a crash it has either the old or the new content.
IoResult<void> write_file_atomically(FileSystem& files, const std::string& directory,
                                     const std::string& name, std::string_view bytes);

}  // namespace cairn::raft
