// Reads, replaces and deletes files by their path within a folder, and never outside it.
//
// For one thread; blocks. Nothing is written through a symbolic link below the folder, even if the
// link appears meanwhile. Paths must have passed path_fault(). Errors are printable lines that name
// the file.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <sys/stat.h>

#include "raft/base/descriptor.h"
#include "server/base/expected.h"
#include "server/base/file_access.h"
#include "server/base/parse_result.h"
#include "server/client/files/file_batch.h"
#include "server/client/files/ignore_rules.h"

namespace cairn::client {

// Why this can't be the path of a file within a folder; none if it can.
std::optional<std::string> path_fault(std::string_view rest);

class FolderWriter {
 public:
    // Without `uses_umask`, only their owner can read new files and folders.
    explicit FolderWriter(std::string directory, bool uses_umask = false)
        : directory_(std::move(directory)), uses_umask_(uses_umask) {}

    struct Listing {
        std::vector<std::string> files;  // everything but folders
        std::vector<std::string> folders;
        std::vector<std::string> skipped;  // git's entries and excluded ones, not what is in them
    };
    server::Expected<Listing> list(IgnoreRules& rules) const;

    struct Found {
        enum class Kind : char { nothing, file, folder, link, special };
        Kind kind = Kind::nothing;
        std::string rest;       // the path, or its first part that is missing or isn't a folder
        struct stat status{};   // of that
        bool is_equal = false;  // the path leads to a file with these bytes, maybe through links
    };
    server::Expected<Found> look(const std::string& rest, std::string_view bytes) const;

    struct Route {
        std::vector<std::string> steps;     // the links and folders on the way that are inside
        std::optional<std::string> target;  // none: it is outside, or the links form a loop
    };
    // Where a path with symbolic links leads. The target need not exist.
    Route follow(const std::string& rest) const;

    // The path as the user knows it.
    std::string path_of(const std::string& rest) const;

    // Creates the folder and those above it, as far as they are missing.
    server::Expected<> create_root() const;

    // These write, and the folder must exist. write_checks.h tells beforehand whether they can.

    // Takes effect with the batch's commit. A reader sees the old file or the new one, never a
    // part. Without `access`, the file gets the mode of a new one. Missing folders are created.
    server::Expected<> replace(const std::string& rest, std::string_view bytes,
                               const std::optional<server::FileAccess>& access, FileBatch& batch);
    // Writes into the existing file.
    server::Expected<> overwrite(const std::string& rest, std::string_view bytes) const;
    server::Expected<> create_folder(const std::string& rest,
                                     const server::FileAccess& access) const;
    // Removes a file or an empty folder.
    server::Expected<> remove(const std::string& rest) const;
    // Does nothing to a folder that has entries or may not be removed.
    void remove_if_empty(const std::string& rest) const;
    // Deletes what a killed export has left in a folder. `rest` is empty or ends with a slash.
    void remove_leftovers(const std::string& rest,
                          const std::function<bool(const std::string&)>& is_value) const;

 private:
    // The folder that contains `rest`. Not open, with errno, if that failed.
    Descriptor open_parent(const std::string& rest, bool creates) const;
    mode_t new_folder_mode() const { return uses_umask_ ? 0777 : 0700; }

    std::string directory_;
    bool uses_umask_;
    // The folder of the last replaced file, as long as a batch keeps it open.
    std::string batched_path_;
    std::weak_ptr<const Descriptor> batched_folder_;
};

}  // namespace cairn::client
