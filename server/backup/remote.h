// The storage off site that has a copy of a backup. server/tools/rclone.h is the real one.
//
// For one thread at a time; blocks.
#pragma once

#include <cstdint>
#include <map>
#include <stop_token>
#include <string>

#include "server/base/expected.h"

namespace cairn::server {

// Maps paths below the root of a backup to sizes in bytes.
using FileSizes = std::map<std::string, std::uint64_t>;

class Remote {
 public:
    virtual ~Remote() = default;

    // A stop request on this token aborts the calls that follow.
    virtual void set_stop_token(std::stop_token stop) = 0;
    // Whether the last call was ended before it had tried all files.
    virtual bool was_interrupted() const = 0;

    // A remote that doesn't exist is empty. Files of another password are invisible, so listing
    // fails if the remote has only those, in whichever path.
    virtual Expected<FileSizes> list() = 0;
    // These skip files that the source doesn't have, and go on after a file that fails. Such a file
    // may be left incomplete.
    virtual Expected<> download(const FileSizes& files, const std::string& directory) = 0;
    virtual Expected<> upload(const FileSizes& files, const std::string& directory,
                              bool replaces) = 0;
    virtual Expected<> remove(const FileSizes& files) = 0;
    virtual Expected<> remove_empty_folders(const std::string& parent) = 0;
};

}  // namespace cairn::server
