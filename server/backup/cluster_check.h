// Decides which cluster a backup of all stores may follow, and whose files it may delete. Clusters
// are known by the founding id of their default store.
//
// With --copy-to, the directory can have clusters that another backup still follows: a restore
// drill looks just like a real restore. So the directory records which clusters its own backup has
// followed. That record isn't uploaded, and is void in a copy of the directory.
//
// For one thread; blocks.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "server/backup/backup_listing.h"
#include "server/backup/store_follower.h"

namespace cairn::server {

class ClusterCheck {
 public:
    ClusterCheck(const FollowOptions& options, FollowerState& state)
        : options_(options), state_(state) {}

    // `position` is that of the default store, which the source has chosen.
    BackupAttempt admit(const ListedPosition& position);
    // Writes the record if admit() has added to it. Call it before saving the cluster's files.
    void save_record();
    bool has_admitted() const { return admitted_ != 0; }
    // Whether the directory has files of a drill, which don't belong in the remote.
    bool has_refused_fork() const { return has_refused_fork_; }
    // Makes admit() look at the directory again, after files were fetched.
    void reset() { admitted_ = 0; }
    // Whether this directory's own backup has followed the cluster. It needs no admit().
    bool has_followed(std::uint64_t cluster);
    // Whether --keep applies to the generation at this path.
    bool may_expire(const std::string& generation_path) const;

 private:
    BackupAttempt check(const ListedPosition& position, const BackupListing& listing);
    BackupAttempt check_descent(const ListedPosition& position, const BackupListing& listing);
    std::vector<BackupDirectory> default_generations() const;
    void delay_first_upload(std::int64_t last_seen_ns);
    BackupAttempt refuse(const ListedPosition& position, const std::string& reason) const;
    bool is_own(std::uint64_t cluster) const {
        return options_.copy_to.empty() || own_.contains(cluster);
    }
    // Returns whether there is a record.
    bool load_record();
    std::string record_path() const;

    const FollowOptions& options_;
    FollowerState& state_;
    std::uint64_t admitted_ = 0;
    bool has_refused_fork_ = false;
    bool is_record_due_ = false;
    std::set<std::uint64_t> own_;
    std::set<std::uint64_t> foreign_cluster_ids_;  // the files of all stores have a cluster id
};

}  // namespace cairn::server
