// Removes old checkpoints, and the generations that ended more than --keep ago. BackupStore prunes
// the current generations. For the thread of the backup; blocks. Failures go to
// FollowerState::result.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "server/backup/cluster_check.h"

namespace cairn::server {

class BackupPruner {
 public:
    BackupPruner(const FollowOptions& options, FollowerState& state, const ClusterCheck& cluster,
                 const std::map<std::string, StoreFollower>& stores)
        : options_(options), state_(state), cluster_(cluster), stores_(stores) {}

    // It does its work once a minute, or more often with a shorter --keep.
    void remove_expired(std::uint64_t newest_checkpoint);

 private:
    void remove_checkpoints(std::uint64_t newest_number);
    void remove_generations(const StoreFollower& reference);

    const FollowOptions& options_;
    FollowerState& state_;
    const ClusterCheck& cluster_;
    const std::map<std::string, StoreFollower>& stores_;
    BackupTime next_removal_at_;
};

}  // namespace cairn::server
