// The copy of a backup directory that `--copy-to` keeps in a remote of rclone.
//
// The remote is the more valuable of the two. A file that the directory lacks is fetched, never
// deleted there. A file is deleted only if this backup has retired it, and its replacement is in
// the remote. A file is replaced only if it is known to be damaged, and only by an intact one.
// A file that had expired before the first fetch is left out of it.
//
// For one thread at a time; blocks.
#pragma once

#include <set>
#include <stop_token>
#include <string>

#include "server/backup/dependencies.h"
#include "server/backup/file_remover.h"
#include "server/backup/upload_plan.h"

namespace cairn::server {

class OffsiteCopy {
 public:
    // The caller has locked the directory.
    OffsiteCopy(const FollowOptions& options, const BackupDependencies& dependencies);

    void add_retired(RetiredFiles files);
    // Downloads what the directory lacks, or has in a damaged form. Nothing else may use the
    // directory meanwhile.
    CopyResult fetch(std::stop_token stop);
    // Adds what the checkpoint needs to the remote, and deletes retired files there. The backup may
    // go on meanwhile.
    CopyResult upload(std::uint64_t checkpoint_number, std::stop_token stop);

 private:
    Expected<> list_both();
    Expected<> list_remote();
    Expected<> update_retired();
    Expected<> fetch_unexpired();
    Expected<> fetch_missing();
    Expected<> download(FileSizes& wanted);
    bool can_download();
    Expected<> give_up_on(const std::string& name);
    Expected<> take_downloaded(const std::string& name);
    void retire_expired(const RetiredFiles& files);
    std::string downloads_path() const { return work_directory_ + "/downloads"; }
    Expected<> upload_step(const FileSizes& files);
    bool is_in_both(const std::string& name) const;
    void delete_retired();

    const FollowOptions& options_;
    const std::string root_;  // begins with / or ./, so that rclone can't take it for a remote
    const std::string work_directory_;
    const BackupDependencies& with_;
    FileSizes local_;
    FileSizes remote_;
    std::set<std::string> damaged_local_;
    std::set<std::string> damaged_remote_;
    RetiredFiles retired_;  // saved to disk, or each restart would fetch undeletable files again
    // The first fetch sets the time, so that the new files of another backup never count as
    // expired.
    std::optional<std::int64_t> expiry_ns_;
    RetiredFiles expired_;  // expired files that only the remote has; they aren't fetched
    int failed_deletions_ = 0;
    BackupTime next_deletion_at_;
};

}  // namespace cairn::server
