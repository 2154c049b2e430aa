// Reads, replaces and deletes files by their path within a folder, and never outside it.
//
// Any thread; blocks. No symbolic link below the folder is followed, even if it appears meanwhile.
// Paths must have passed path_fault(). Errors are printable lines that name the file.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/parse_result.h"
#include "server/client/descriptor.h"

namespace cairn::client {

// Why this can't be the path of a file within a folder; empty: it can.
std::string path_fault(std::string_view rest);

class FolderWriter {
 public:
    // The folder must exist for write() and remove().
    explicit FolderWriter(std::string directory) : directory_(std::move(directory)) {}

    // The paths of everything but folders and git's entries.
    server::ParseResult<std::vector<std::string>> list() const;

    struct Found {
        enum class Kind : char { nothing, file, folder, link, special };
        Kind kind = Kind::nothing;
        std::string rest;       // the path, or its first part that isn't a folder
        bool is_equal = false;  // the path leads to a file with these bytes, maybe through links
    };
    server::ParseResult<Found> look(const std::string& rest, std::string_view bytes) const;

    // A reader sees the old file or the new one, never a part. An old file passes on its
    // permissions, and its owner if this user may set that. Returns an empty string, or the error.
    std::string write(const std::string& rest, std::string_view bytes) const;
    // Also removes the folders that it leaves empty. Returns an empty string, or the error.
    std::string remove(const std::string& rest) const;

    // The path as the user knows it.
    std::string path_of(const std::string& rest) const;

 private:
    // The folder that contains `rest`. Not open, with errno, if that failed.
    Descriptor open_parent(const std::string& rest, bool creates) const;

    std::string directory_;
};

}  // namespace cairn::client
