// Opens a backup in a remote of rclone, for reading only.
//
// For one thread; blocks. Progress, warnings and rclone's own messages go to standard error.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "server/backup/remote_files.h"
#include "server/tools/private_directory.h"
#include "server/tools/rclone.h"

namespace cairn::server {

// Whether `path` has the form REMOTE:PATH, and no local file has that name.
bool is_remote_path(const std::string& path);

class RemoteBackup {
 public:
    enum class State : std::uint8_t {
        has_backup,  // judged by the names of its files
        empty,       // it has no backup, or its bucket or folder doesn't exist
        unreadable,  // so it may have a backup, for example under another password
    };

    // Lists `path`, which is any path of rclone, and downloads nothing.
    explicit RemoteBackup(const std::string& path,
                          std::chrono::seconds time_limit = std::chrono::minutes(5));

    State state() const { return state_; }
    // An error if there is no backup to read, or if downloads have failed since.
    Expected<> status() const;

    // Needs State::has_backup. The backup appears there under shown_remote(path).
    RemoteFiles& files() { return *files_; }
    bool is_single_file() const { return is_single_file_; }

 private:
    Expected<> open(const std::string& path, std::chrono::seconds time_limit);

    const std::string path_;
    State state_ = State::unreadable;
    Expected<> opened_;
    bool is_single_file_ = false;
    std::unique_ptr<PrivateDirectory> directory_;
    std::optional<Rclone> rclone_;
    std::optional<RemoteFiles> files_;
};

}  // namespace cairn::server
