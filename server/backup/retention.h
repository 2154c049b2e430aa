// Removes old checkpoints, and the generations that ended more than --keep ago. BackupStore prunes
// the current generations. For the thread of the backup; blocks. Failures go to
// FollowerState::result.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "server/backup/checkpoint_writer.h"
#include "server/backup/cluster_check.h"

namespace cairn::server {

class BackupPruner {
 public:
    BackupPruner(const FollowOptions& options, FollowerState& state, const ClusterCheck& cluster,
                 const CheckpointWriter& checkpoints, std::map<std::string, StoreFollower>& stores)
        : options_(options),
          state_(state),
          cluster_(cluster),
          checkpoints_(checkpoints),
          stores_(stores) {}

    // It does its work once a minute, or more often with a shorter --keep.
    void remove_expired();
    // Also prunes the current generations, and works on a full disk. Call it before the stores'
    // first step, once the cluster with these positions is admitted.
    void free_space(const ListedPositions& positions);

 private:
    void remove_checkpoints();
    void remove_generations(const StoreFollower& reference, const ListedPositions& listed);

    const FollowOptions& options_;
    FollowerState& state_;
    const ClusterCheck& cluster_;
    const CheckpointWriter& checkpoints_;
    std::map<std::string, StoreFollower>& stores_;
    BackupTime next_removal_at_;
};

}  // namespace cairn::server
