// Checks that the files of an open log still hold what was written: finds segments that were
// deleted, truncated, replaced or corrupted, while memory has all that is needed to repair them.
//
// Owned by the log, on its thread. It changes no file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "raft/disk/file_system.h"
#include "raft/disk/wal_recovery.h"

namespace cairn::raft {

class WalScrubber {
 public:
    // One line about the damage, if there is any.
    using Finding = std::optional<std::string>;

    // `reads_disk`: bypass the page cache, which needs files that are synced.
    WalScrubber(FileSystem& files, std::string directory, bool reads_disk)
        : files_(files), directory_(std::move(directory)), reads_disk_(reads_disk) {}

    // Checks all names, and about `bytes_max` of one segment; the next call continues there.
    Finding step(const WalState& log, std::uint64_t bytes_max);

 private:
    Finding check_names(const WalState& log);
    // An error means that the file can't be read.
    IoResult<Finding> check_segment(const WalSegmentContent& segment, std::uint64_t bytes_max);
    IoResult<Finding> check_records(File& file, const WalSegmentContent& segment,
                                    std::uint64_t bytes_max);

    FileSystem& files_;
    const std::string directory_;
    const bool reads_disk_;
    std::uint64_t number_ = 0;  // of the segment that is being checked
    std::uint64_t offset_ = 0;  // of its next record
};

}  // namespace cairn::raft
