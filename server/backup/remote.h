// The storage off site that has a copy of a backup. server/tools/rclone.h is the real one.
//
// For one thread at a time; blocks. Functions return an empty string, or what failed in one line.
#pragma once

#include <cstdint>
#include <map>
#include <stop_token>
#include <string>

namespace cairn::server {

// Maps paths below the root of a backup to sizes in bytes.
using FileSizes = std::map<std::string, std::uint64_t>;

class Remote {
 public:
    virtual ~Remote() = default;

    // A stop request on this token aborts the calls that follow.
    virtual void set_stop_token(std::stop_token stop) = 0;
    // Whether the last call failed because a program isn't installed.
    virtual bool is_missing() const = 0;
    // Whether the last call was ended before it had tried all files.
    virtual bool was_interrupted() const = 0;

    // A remote that doesn't exist is empty. Listing fails if all files are encrypted with
    // another password.
    virtual std::string list(FileSizes& files) = 0;
    // These skip files that the source doesn't have, and go on after a file that fails. Such a file
    // may be left incomplete.
    virtual std::string download(const FileSizes& files, const std::string& directory) = 0;
    virtual std::string upload(const FileSizes& files, const std::string& directory,
                               bool replaces) = 0;
    virtual std::string remove(const FileSizes& files) = 0;
    virtual std::string remove_empty_folders(const std::string& parent) = 0;
};

}  // namespace cairn::server
