// Gives rclone a private copy of its configuration if it can't replace the original.
//
// rclone saves what it learns, such as an SFTP server's shell, and retries each failed attempt for
// seconds. The original is never written, and the copy ends with this object. For one thread at a
// time; blocks. Warnings go to standard error.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/tools/private_directory.h"

namespace cairn::server {

class RcloneConfig {
 public:
    // `path` is the file that rclone would use. It doesn't have to exist.
    explicit RcloneConfig(std::string path) : path_(std::move(path)) {}

    // Call it before each run of rclone. Returns the variables for that run, or none if it uses the
    // original. A changed original replaces the copy.
    std::optional<std::vector<std::string>> prepare();
    // Call it after each run. Warns once if only the copy has credentials that rclone must keep.
    void check_unsaved();

 private:
    Expected<> write_copy(const std::string& text);

    const std::string path_;
    std::unique_ptr<PrivateDirectory> directory_;  // null while there is no copy
    std::string copy_path_;
    std::string original_;  // the text that was copied
    bool has_warned_ = false;
};

}  // namespace cairn::server
