// Writes the checkpoints of a backup of all stores (checkpoint.h). For the thread of the backup;
// blocks. Failures go to FollowerState::result.
#pragma once

#include <cstdint>
#include <vector>

#include "server/backup/backup_listing.h"
#include "server/backup/store_follower.h"

namespace cairn::server {

class CheckpointWriter {
 public:
    CheckpointWriter(const FollowOptions& options, FollowerState& state)
        : options_(options), state_(state) {}

    // Continues from the checkpoint that the listing has chosen.
    void load(const BackupListing& listing);
    // Later checkpoints list the period, unless it is short.
    void add_transition(const BackupPeriod& period);
    // Returns whether it has written a file. Unless `is_urgent`, the pause between checkpoints
    // doubles while no store changes, up to a minute.
    bool write(Checkpoint marks, bool is_running, bool is_urgent);
    // Repeats the loaded checkpoint, with the record of a stop that has saved no store.
    void record_failed_stop(std::int64_t utc_ns);

    // These are of the checkpoint that was last loaded or written. The number is 0 if its files are
    // incomplete.
    const Checkpoint& marks() const { return marks_; }
    std::uint64_t number() const { return number_; }
    // Whether that checkpoint is complete, and the directory has no later one.
    bool is_newest() const { return number_ != 0 && number_ == state_.checkpoint_number; }
    // Whether write() has written one since load().
    bool has_own() const { return has_own_; }

 private:
    void publish(std::uint64_t number);

    const FollowOptions& options_;
    FollowerState& state_;
    Checkpoint marks_;
    std::vector<BackupPeriod> transitions_;
    bool is_running_ = false;
    std::uint64_t number_ = 0;
    bool has_own_ = false;
    BackupTime written_at_;
    BackupTime changed_at_ = state_.now();
};

}  // namespace cairn::server
