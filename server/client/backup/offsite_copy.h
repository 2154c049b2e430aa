// The copy of a backup directory that `--copy-to` keeps in a remote of rclone.
//
// The remote is the more valuable of the two. A file that the directory lacks is fetched, never
// deleted there. A file is deleted only if this backup has retired it, and its replacement is in
// the remote. A file is replaced only if it is known to be damaged, and only by an intact one.
//
// For one thread at a time; blocks.
#pragma once

#include <chrono>
#include <set>
#include <stop_token>
#include <string>

#include "server/client/backup/file_remover.h"
#include "server/client/backup/follower.h"
#include "server/client/backup/upload_plan.h"

namespace cairn::client {

struct CopyResult {
    std::string error;         // empty: it has succeeded
    bool is_final = false;     // only an operator can remove the error
    bool needs_fetch = false;  // the directory lacks files, or has damaged ones
};

class OffsiteCopy {
 public:
    // The caller has locked the directory.
    OffsiteCopy(const FollowOptions& options, std::chrono::seconds time_limit);

    void add_retired(RetiredFiles files);
    // Downloads what the directory lacks, or has in a damaged form. Nothing else may use the
    // directory meanwhile.
    CopyResult fetch(std::stop_token stop);
    // Adds what the checkpoint needs to the remote, and deletes retired files there. The backup may
    // go on meanwhile.
    CopyResult upload(std::uint64_t checkpoint_number, std::stop_token stop);

 private:
    CopyResult list_both();
    std::string list_remote();
    std::string update_retired();
    std::string take_downloaded(const std::string& name, bool is_whole);
    CopyResult upload_step(const FileSizes& files);
    bool is_in_both(const std::string& name) const;
    void delete_retired();

    const std::string root_;  // begins with / or ./, so that rclone can't take it for a remote
    const std::string work_directory_;
    server::Rclone rclone_;
    FileSizes local_;
    FileSizes remote_;
    std::set<std::string> damaged_local_;
    std::set<std::string> damaged_remote_;
    RetiredFiles retired_;  // saved to disk, or each restart would fetch undeletable files again
    int failed_deletions_ = 0;
    std::chrono::steady_clock::time_point next_deletion_at_;
};

}  // namespace cairn::client
