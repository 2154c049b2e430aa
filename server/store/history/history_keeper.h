// Passes what the state machine applies to the history on disk, and runs jobs with that.
//
// Owned by the replica, on the Raft thread; the history thread reads and writes the files. If that
// thread falls behind, applying waits for it. If it gets stuck, the node goes on without it, and
// the history has a hole.
//
// It also keeps the changes that are too old from all readers, in memory and on the disk.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "server/base/clock.h"
#include "server/budget/fair_share.h"
#include "server/history/archive.h"
#include "server/store/job_runner.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"

namespace cairn::server {

struct DiskHistoryOptions {
    history::ArchiveOptions archive;
    JobRunner runner;  // the history thread; without it, the disk isn't touched
    std::size_t backlog_bytes_max = std::size_t{16} << 20;  // of events that wait for that thread
    std::size_t index_bytes_max = std::size_t{16} << 20;    // in memory, for all stores together
    std::uint64_t old_bytes_max = UINT64_MAX;  // for the old changes of all stores together
    std::uint64_t log_bytes = 0;  // what stays free on the disk, besides room for a snapshot
    // How soon the archive of an idle store notices that a file is too old.
    std::int64_t idle_interval_ns = 1'000'000'000;
};

class HistoryKeeper {
 public:
    // What happens to the files that are newer than the state.
    enum class Start : std::uint8_t {
        from_state,    // they are deleted, because the log brings their changes again
        replaying,     // they are used until end_replay(), and jobs run on the caller's thread
        without_data,  // they stay until skip_to(), because the snapshot may be put back
    };

    HistoryKeeper(StoreState& state, DiskHistoryOptions options, Clock& clock,
                  std::function<void()> request_turn, Start start = Start::from_state);
    void end_replay();

    bool is_on() const { return options_.runner.run && options_.archive.keep_ns > 0; }

    // Call this after applying each entry.
    void on_applied(const fsm::StateMachine& data, std::string_view command);
    // After the entries of a turn, with their events or null, and their memory_bytes().
    void append(std::shared_ptr<const std::vector<fsm::Event>> events, std::size_t bytes);
    // The state goes on after this entry, without the events in between. `utc_ns` is 0 for the
    // first entry after a restore.
    void skip_to(fsm::Index index, std::int64_t utc_ns);
    // `inherited_index`: that of the cluster's configuration.
    void turn(std::int64_t now_ns, fsm::Index inherited_index);
    // Call this after turn() and before any read, with the present log time. It drops the events in
    // memory that are too old for clients; the later jobs of run() don't see them either.
    void expire(std::int64_t present_ns);
    // Removes the versions that ended too long ago from the result of StateMachine::versions().
    void hide_expired(std::vector<fsm::PastValue>& versions) const;
    // The changes up to this entry are too old, or will be soon.
    fsm::Index expiring_index() const { return std::max(expiring_index_, status_.expiring_index); }
    // The steady time at which it has changes to write, or files that may have become too old.
    std::int64_t next_turn_ns() const;
    // The node's other stores have a backlog, too.
    void set_share(std::size_t others_backlog_bytes) {
        backlog_bytes_max_ = fair_share(others_backlog_bytes, options_.backlog_bytes_max, 7);
    }
    // If the history is larger, it shrinks with the next turn.
    void set_allowance(const history::Allowance& allowance);
    std::size_t backlog_bytes() const;
    bool may_apply() const { return backlog_bytes() <= backlog_bytes_max_ || is_stuck(); }

    // Makes everything so far durable, for a snapshot that lets the log forget it.
    void seal();
    bool is_sealing() const { return seals_ > 0 && !is_stuck(); }

    // Runs `work` once the archive has everything so far. Callers limit their jobs,
    // so there is always capacity, and it returns true.
    bool run(std::function<void(history::Archive&)> work, std::function<void()> done);

    // As it was after the last job.
    const history::ArchiveStatus& status() const { return status_; }
    // Otherwise a hole is on its way into the status.
    bool is_status_current() const { return unreported_holes_ == 0; }
    fsm::Index erased_index() const { return retention_.erased_index; }
    // Has the clock steps in memory and on the disk, also while the history on disk is off.
    const history::Timeline& timeline() const { return timeline_; }
    // Whether the store was restored, and still has the time of day of its backup.
    bool awaits_clock() const {
        return has_leaped_ ||
               (inherited_index_ != 0 && state_.summary().applied_index() <= inherited_index_);
    }

 private:
    std::string record_clock_step(std::string_view command);
    void truncate();
    void flush(bool is_after_hole = false);
    void submit(std::function<void(history::Archive&)> work, std::function<void()> done);
    bool is_stuck() const;
    std::int64_t log_time_ns() const;
    std::int64_t present_utc_ns() const;

    StoreState& state_;
    const DiskHistoryOptions options_;
    Clock& clock_;
    std::function<void()> request_turn_;
    Start start_;
    const std::shared_ptr<history::Archive> archive_;
    history::ArchiveStatus status_;
    history::Retention retention_;
    history::Timeline timeline_;
    std::int64_t utc_offset_ns_ = state_.summary().utc_offset_ns();  // after the last step; 0: none
    fsm::Index inherited_index_ = 0;
    bool has_leaped_ = false;   // and no entry has set the clock since
    history::Applied pending_;  // not yet submitted
    std::size_t pending_bytes_ = 0;
    std::deque<std::size_t> submitted_bytes_;  // of each job that writes
    std::size_t backlog_bytes_max_ = options_.backlog_bytes_max;
    history::Allowance allowance_;
    bool is_allowance_urgent_ = false;  // the archive must get it soon
    std::size_t jobs_ = 0;
    std::size_t seals_ = 0;
    std::size_t unreported_holes_ = 0;
    bool has_deleted_files_ = false;
    bool has_dropped_ = false;  // events, since the last job
    std::uint64_t progress_ = 0;
    std::optional<std::int64_t> log_offset_ns_;  // log time minus steady time
    fsm::Index expiring_index_ = 0;              // in memory
    std::int64_t next_expiring_ns_ = 0;          // the log time at which that is due again
    // Steady times.
    std::int64_t now_ns_ = 0;
    std::int64_t progress_ns_ = 0;
    std::int64_t flushed_ns_ = 0;
    std::int64_t expired_ns_ = 0;        // of the last flush that let the archive expire changes
    std::int64_t changed_ns_ = now_ns_;  // of the last flush with changes
};

}  // namespace cairn::server
