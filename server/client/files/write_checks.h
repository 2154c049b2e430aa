// Finds out whether changes to files would succeed, without making them. A dry run and a real run
// make the same checks.
//
// For one thread; blocks. Errors are printable lines that name the path.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include <sys/types.h>

#include "server/base/expected.h"
#include "server/base/file_access.h"

namespace cairn::client {

// Whether `path` can be created, with the folders that it lacks. It may exist now.
server::Expected<> check_creation(const std::string& path);

// check_creation() for a series of paths, many of which share their folder.
class CreationChecks {
 public:
    server::Expected<> check(const std::string& path);

 private:
    std::string passed_path_;  // what holds for it also holds for shorter names beside it
};

// Whether the existing `path` can be deleted, or replaced by a rename.
server::Expected<> check_removal(const std::string& path);

// Whether a new file beside `path` can be given `access`.
server::Expected<> check_access(const std::string& path, const server::FileAccess& access);

// Whether the existing file can be written in place, without changing it under another name.
bool can_overwrite(const std::string& path);

// Follows the free space of each file system through a series of changes.
class DiskSpace {
 public:
    // The existing `path` is deleted, or has been replaced.
    void release(const std::string& path);
    // A file of this size is created at `path`.
    server::Expected<> take(const std::string& path, std::uint64_t size_bytes);

 private:
    struct Free {
        std::uint64_t block_bytes = 1;
        std::uint64_t blocks = UINT64_MAX / 2;
        std::uint64_t files = UINT64_MAX / 2;
    };
    Free& free_at(const std::string& path);

    std::map<dev_t, Free> by_device_;
    std::string last_path_;
    Free* last_free_ = nullptr;  // that of `last_path_`
};

}  // namespace cairn::client
