// Runs --copy-to or --after on another thread whenever the directory has changed, one run at a
// time, and knows what the copy has.
//
// For the thread of the backup. Failures get a warning; a final one goes to FollowerState::result.
#pragma once

#include <chrono>
#include <optional>
#include <stop_token>

#include "server/backup/offsite_copy.h"
#include "server/backup/store_follower.h"

namespace cairn::server {

// Returns the time after which a running upload causes a warning.
std::chrono::seconds slow_copy_time(const FollowOptions& options);

class CopyScheduler {
 public:
    CopyScheduler(const FollowOptions& options, FollowerState& state);
    ~CopyScheduler();
    CopyScheduler(const CopyScheduler&) = delete;
    CopyScheduler& operator=(const CopyScheduler&) = delete;

    bool is_enabled() const { return offsite_ || !options_.after.empty(); }
    // Whether the copy is up to date. Returns true if copying is disabled.
    bool is_current() const {
        return !is_enabled() || copied_.written_files == state_.written_files;
    }
    const SavedTimes& copied_times() const { return copied_.times; }
    // A run fails if a file that it needs is deleted.
    bool allows_deletion() const;

    // Whether start() should be called now.
    bool is_due() const;
    // `times` says what the directory has up to that checkpoint.
    void start(std::uint64_t checkpoint_number, SavedTimes times);
    // Returns true once for each run that has succeeded. It doesn't wait.
    bool poll();
    // Waits for the current run, and ends it at the deadline or on a stop request.
    void finish(BackupTime deadline, const std::stop_token& stop = {});
    // Ends the current run, and calls OffsiteCopy::fetch(). Returns whether that has succeeded.
    bool fetch(std::stop_token stop);

 private:
    // What the directory had when a run began.
    struct DirectoryState {
        std::optional<std::uint64_t> written_files;
        SavedTimes times;
    };

    bool report(const CopyResult& result);
    const char* flag() const { return offsite_ ? "--copy-to" : "--after"; }

    const FollowOptions& options_;
    FollowerState& state_;
    const std::chrono::seconds slow_time_;
    std::optional<OffsiteCopy> offsite_;  // belongs to the other thread during a run
    DirectoryState copying_;
    DirectoryState copied_;
    std::optional<BackupTime> started_at_;
    bool is_slow_ = false;
    bool is_failing_ = false;
    bool is_running_ = false;
};

}  // namespace cairn::server
