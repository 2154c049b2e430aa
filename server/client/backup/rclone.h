// Lists, copies and deletes named files of one remote with the `rclone` on PATH.
//
// For one thread at a time; blocks. rclone's own messages go to standard error. Functions return an
// empty string, or what failed in one line. A call that hangs is ended, and the next gets more
// time.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "server/client/backup/external_command.h"

namespace cairn::client {

// Maps paths below the root of a backup to sizes in bytes.
using FileSizes = std::map<std::string, std::uint64_t>;

class Rclone {
 public:
    // It keeps temporary files in `work_directory`. Each file and each 100 KB add a second to the
    // time limit of a call.
    Rclone(std::string remote, std::string work_directory, std::chrono::seconds time_limit)
        : remote_(std::move(remote)),
          work_directory_(std::move(work_directory)),
          time_limit_(time_limit) {}

    // A stop request on this token aborts the calls that follow.
    void set_stop_token(std::stop_token stop) { stop_ = std::move(stop); }
    // Whether the last call failed because there is no such program.
    bool is_missing() const { return last_status_ == 127; }

    // A remote that doesn't exist is empty.
    std::string list(FileSizes& files);
    // These skip files that the source doesn't have.
    std::string download(const FileSizes& files, const std::string& directory);
    std::string upload(const FileSizes& files, const std::string& directory, bool replaces);
    std::string remove(const FileSizes& files);
    std::string remove_empty_folders(const std::string& parent);

 private:
    std::string run(std::vector<std::string> words, std::uint64_t extra_s = 0,
                    int output = STDERR_FILENO);
    std::string run_on(const FileSizes& files, std::vector<std::string> words);

    const std::string remote_;
    const std::string work_directory_;
    const std::chrono::seconds time_limit_;
    std::map<std::string, int> timeouts_;  // by subcommand; each doubles its limit
    std::stop_token stop_;
    int last_status_ = 0;
    bool exists_ = true;
};

}  // namespace cairn::client
