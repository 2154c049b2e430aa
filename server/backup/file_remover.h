// The only way in which a continuous backup deletes its files. It records each one, so that the
// copy off site can delete the same.
//
// For one thread; blocks.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "server/backup/dependencies.h"

namespace cairn::server {

// Maps each deleted file to the one that makes it unnecessary. Paths are below the backup's root.
using RetiredFiles = std::map<std::string, std::string>;

class FileRemover {
 public:
    FileRemover(const FollowOptions& options, BackupDisk& disk) : options_(options), disk_(disk) {}

    // Both paths begin with the backup's directory.
    Expected<> remove(const std::string& path, const std::string& replacement);
    // Records that the moments before this time may be missing (since_path()). Call it
    // before their files are removed.
    Expected<> give_up_before(std::int64_t utc_ns);
    // The file of the last give_up_before().
    const std::string& since_path() const { return since_path_; }

    bool has_retired() const { return !retired_.empty(); }
    RetiredFiles take_retired() { return std::exchange(retired_, {}); }

 private:
    const FollowOptions& options_;
    BackupDisk& disk_;
    std::string since_path_;
    std::string written_path_;  // this object's last .since file; others may be another backup's
    RetiredFiles retired_;
};

}  // namespace cairn::server
