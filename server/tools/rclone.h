// Lists, copies and deletes named files of one remote with the `rclone` on PATH.
//
// For one thread at a time; blocks. rclone's own messages go to standard error. A call that hangs
// is ended, and the next gets more time.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "server/backup/remote.h"
#include "server/tools/external_command.h"
#include "server/tools/rclone_config.h"

namespace cairn::server {

// Overwrites the values in connection strings, such as :s3,secret_access_key=VALUE:, with as many
// asterisks. Only `remote` stays readable, because each backend has its own names for secrets.
std::string hide_remote_options(std::string text);
// The same for a path of rclone. The part after the remote's name stays as it is.
std::string shown_remote(const std::string& remote);

// Whether rclone is installed, and its configuration has a remote with this name. Prints nothing.
bool has_rclone_remote(const std::string& name);

class Rclone final : public Remote {
 public:
    // It keeps temporary files in `work_directory`. Each file and each 100 KB add a second to the
    // time limit of a call.
    Rclone(std::string remote, std::string work_directory, std::chrono::seconds time_limit)
        : remote_(std::move(remote)),
          work_directory_(std::move(work_directory)),
          time_limit_(time_limit) {}

    // Continues in another path of the same remote, with what rclone has saved so far.
    void set_remote(std::string remote) { remote_ = std::move(remote); }

    void set_stop_token(std::stop_token stop) override { stop_ = std::move(stop); }
    bool was_interrupted() const override { return last_status_ < 0 || last_status_ > 127; }

    Expected<FileSizes> list() override;
    Expected<> download(const FileSizes& files, const std::string& directory) override;
    Expected<> upload(const FileSizes& files, const std::string& directory, bool replaces) override;
    Expected<> remove(const FileSizes& files) override;
    Expected<> remove_empty_folders(const std::string& parent) override;

 private:
    // A probe prints nothing, and can open a crypt remote as an alias.
    Expected<> read_listing(const std::vector<std::string>& arguments, FileSizes& files,
                            bool is_probe = false);
    Expected<> check_password(const FileSizes& listed);
    void find_config();
    Expected<> run(std::vector<std::string> words, std::uint64_t extra_s = 0,
                   int output = STDERR_FILENO, bool is_probe = false);
    Expected<> run_on(const FileSizes& files, std::vector<std::string> words);

    std::string remote_;
    const std::string work_directory_;
    const std::chrono::seconds time_limit_;
    std::map<std::string, int> timeouts_;  // by subcommand; each doubles its limit
    std::stop_token stop_;
    std::optional<RcloneConfig> config_;  // none if its file is unknown or not needed
    bool is_config_known_ = false;
    int last_status_ = 0;
    bool exists_ = true;
    bool is_password_checked_ = false;
};

}  // namespace cairn::server
