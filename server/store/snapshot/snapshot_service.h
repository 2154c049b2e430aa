// Snapshots of the state machine: takes them to trim the log, has them sent to members that need
// trimmed entries, and installs those that the leader sends.
//
// Owned by the replica, on the Raft thread; the snapshot thread reads and writes the files. A
// snapshot is taken in slices between turns, while entries are applied. One is taken and one is
// received at a time. Slices and windows limit the memory.
//
// A node has no memory for two states. Once a received snapshot is verified and on disk, the log
// continues after it, the old state is dropped (StoreState::discard), and the new one is
// loaded. The node is then like one that starts with this file, but it takes entries and votes.
//
// If a snapshot can't be written, the log grows until a retry succeeds, or up to its limit
// (server/store/write/admission.h). A snapshot that turns out to be damaged is replaced with a new
// one.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/snapshot/snapshot.h"
#include "raft/core/node.h"
#include "raft/core/storage.h"
#include "raft/disk/snapshot_store.h"
#include "server/store/node_state.h"
#include "server/store/snapshot/checkpointer.h"
#include "server/store/snapshot/log_trimmer.h"
#include "server/store/snapshot/memory_snapshot.h"
#include "server/store/snapshot/snapshot_limits.h"
#include "server/store/snapshot/snapshot_sender.h"
#include "server/store/snapshot/state_loader.h"
#include "server/store/store_state.h"

namespace cairn::server {

class SnapshotService {
 public:
    // Replaces the dropped state. Without a new one the node can't go on, and `error` says why.
    using Install =
        std::function<void(std::optional<fsm::StateMachine> state, const std::string& error)>;

    SnapshotService(raft::Node& node, raft::Storage& storage, StoreState& state,
                    const SnapshotDependencies& dependencies, const SnapshotLimits& limits,
                    std::uint64_t cluster_id, Install install, const NodePermits& permits = {});

    SnapshotPreparation preparation;
    std::string log_prefix;

    // After the turn's entries have been applied.
    // `may_load` is false while a job still has the old state.
    void turn(std::int64_t now_ns, bool may_load = true, const DiskPlan& disk = {});
    // With the replay_bytes_of() of each applied entry.
    void on_applied(std::uint64_t replay_bytes) {
        checkpointer_.on_applied(replay_bytes);
        recent_peak_bytes_ = std::max(recent_peak_bytes_, state_.data()->values().usage().bytes);
    }
    // The most data that the store has had since its newest snapshot, and so needs at a start.
    std::uint64_t peak_data_bytes() const {
        return std::max(older_peak_bytes_, recent_peak_bytes_);
    }
    // Takes a snapshot that includes all entries that are applied by now. `done` gets its index, or
    // 0 and an error. There is no timeout.
    using Taken = std::function<void(raft::Index index, const std::string& error)>;
    void take(Taken done);
    // Pins the present state. No other snapshot begins while the caller holds the result. Returns
    // null while another is being taken, or the data is away.
    std::shared_ptr<MemorySnapshot> take_in_memory();

    // Takes a snapshot that includes this entry, once it is applied.
    void take_including(raft::Index index);
    // The same, and frees the log on disk up to there, even if a member needs it.
    void release_log_until(raft::Index index);
    // Frees the memory of the applied entries, with a checkpoint or a snapshot.
    void free_log_memory();
    // For a store that is deleted, after its procedures were stopped. Jobs may still be running.
    void close();
    bool is_taking() const { return permit_ != nullptr; }
    bool awaits_space() const { return awaits_space_; }
    std::int64_t next_turn_ns() const {
        return next_turn::each_tick_if(is_taking() || is_failing() || is_damaged_ ||
                                       awaits_space_ || install_permit_ || in_memory_ ||
                                       !trimmer_.is_idle());
    }
    // Frees entries up to freeable_index(), down to about this memory.
    void shrink_log(std::size_t kept_bytes) {
        trimmer_.shrink(last_index_, kept_bytes);
        context_.request_turn();
    }

    // The newest snapshot can't be read; `detail` is one line for the log.
    void on_damaged(const std::string& detail);
    bool is_damaged() const { return is_damaged_; }
    // Whether the last attempt to write a snapshot, own or received, has failed.
    bool is_failing() const { return has_failed_ || now_ns_ < receiving_fails_until_ns_; }

    void on_wanted(raft::NodeId peer) { sender_.on_wanted(peer); }
    void on_chunk(const raft::InstallSnapshot& chunk);
    void on_reply(const raft::InstallSnapshotReply& reply) { sender_.on_reply(reply); }

    raft::Index last_index() const { return last_index_; }
    // The entries up to here needn't stay in memory. Beyond last_index(), only the log on disk
    // may have them.
    raft::Index freeable_index() const { return trimmer_.freeable_index(last_index_); }
    // About how much of the log on disk the store needs because of checkpoints.
    std::uint64_t long_log_bytes() const {
        return freeable_index() > last_index_ ? checkpointer_.replay_bytes() : 0;
    }
    // About how large the snapshot in progress will be; 0 without one.
    std::uint64_t taking_bytes() const {
        return taking_ ? std::max(taking_->expected_bytes, taking_->bytes) : 0;
    }
    // The size of the snapshot that the leader is sending; 0: none.
    std::uint64_t incoming_bytes() const { return incoming_bytes_; }
    // Grows while a snapshot is being taken.
    std::uint64_t written_slices() const { return written_slices_; }

    struct Statistics {
        std::uint64_t taken = 0;
        std::uint64_t failed = 0;  // to be taken or installed
        std::uint64_t damaged = 0;
        std::uint64_t sent = 0;  // or at least begun
        std::uint64_t installed = 0;
        // Of the last one that was taken.
        std::uint64_t last_bytes = 0;
        std::int64_t last_duration_ns = 0;
    };
    const Statistics& statistics() const { return statistics_; }

 private:
    // Shared with jobs, which may still run after the snapshot was abandoned.
    struct Taking {
        raft::SnapshotMeta meta;
        std::uint64_t bytes = 0;
        std::uint64_t expected_bytes = 0;
        std::uint64_t replay_bytes = 0;  // of the entries that it makes unnecessary
        std::size_t unwritten_bytes = 0;
        std::size_t jobs = 0;  // that haven't ended
        std::string error;
        bool is_overtaken = false;  // by a snapshot from the leader
        std::string job_error;      // used by jobs only: the first error

        bool goes_on() const { return error.empty() && !is_overtaken; }
    };
    struct Waiting {
        raft::Index index = 0;  // the snapshot must include this entry
        Taken done;
    };
    struct Received {
        std::uint64_t next_offset = 0;
        std::string error;
        std::unique_ptr<raft::SnapshotReader> reader;  // of the complete file
    };
    // Belongs to its job once that is queued.
    struct Loading {
        std::unique_ptr<raft::SnapshotReader> reader;
        std::optional<fsm::StateMachine> state;  // first the old one, then the new one
        std::unique_ptr<StateLoader> loader;     // null before the first step and after the last
        fsm::LoadFailure failure;
    };

    using WriteStep = std::function<raft::IoResult<void>(raft::SnapshotWriter&)>;

    struct LogNeeds {
        bool snapshot = false;
        bool checkpoint = false;
    };

    LogNeeds log_needs(bool is_disk_short) const;
    double log_share() const;
    // Returns the most that the next snapshot may have of events.
    std::uint64_t event_bytes_max() const;
    // Estimates the size of a snapshot that begins now.
    std::uint64_t expected_bytes() const;
    void review_in_memory();
    void maybe_begin(bool is_log_long);
    bool should_await_space();
    Procedure<> take_snapshot();
    Procedure<> write_slices();
    // Waits only until the step is queued. It is skipped if an earlier one has failed.
    Procedure<> queue_write(WriteStep step, std::size_t bytes = 0);
    void finish_taking(const Taking& taking, std::int64_t began_ns);
    void answer_waiting(raft::Index index, const std::string& error);
    void note_written(raft::Index index);
    void abandon_file();

    raft::SnapshotMeta meta_of(const raft::LogPosition& last_included,
                               const raft::Configuration& configuration) const;
    static void write_chunk(raft::SnapshotStore& store, const raft::SnapshotMeta& meta,
                            const raft::InstallSnapshot& chunk, Received& received);
    Procedure<> receive(raft::InstallSnapshot chunk);
    // Lets the log continue after the received snapshot. Returns false if it isn't needed any more.
    bool replace_log(const raft::InstallSnapshot& chunk);
    Procedure<> load(std::unique_ptr<raft::SnapshotReader> reader);

    raft::Node& node_;
    raft::Storage& storage_;
    StoreState& state_;
    const SnapshotDependencies& context_;
    const SnapshotLimits limits_;
    const std::uint64_t cluster_id_;
    Install install_;

    std::int64_t now_ns_ = 0;
    DiskPlan disk_;
    std::int64_t retry_at_ns_ = 0;
    // For these three, see should_await_space().
    std::optional<std::int64_t> too_large_since_ns_;
    std::optional<std::int64_t> held_by_member_since_ns_;
    bool awaits_space_ = false;
    std::uint64_t incoming_bytes_ = 0;
    raft::Index last_index_ = 0;        // of the newest snapshot on disk
    raft::Index wanted_index_ = 0;      // by take_including()
    raft::Index unfreed_index_ = 0;     // by free_log_memory()
    raft::Index unreleased_index_ = 0;  // by release_log_until(); 0: done
    bool is_damaged_ = false;           // the newest snapshot
    bool has_failed_ = false;           // the last one that was taken
    std::int64_t receiving_fails_until_ns_ = 0;
    // The most data before and after the beginning of the last attempt to take a snapshot.
    std::uint64_t older_peak_bytes_ = 0;
    std::uint64_t recent_peak_bytes_ = state_.sizes().usage.bytes;
    LogTrimmer trimmer_;
    Checkpointer checkpointer_;
    Statistics statistics_;
    std::uint64_t written_slices_ = 0;
    std::shared_ptr<Taking> taking_;
    std::shared_ptr<MemorySnapshot> in_memory_;  // set while the data is pinned for it
    std::vector<Waiting> waiting_;
    Semaphore permits_;
    Semaphore::Permit permit_;  // while a snapshot is due or being taken
    Semaphore installs_;
    Semaphore::Permit install_permit_;  // from a snapshot's last chunk until it is loaded
    SnapshotSender sender_;
    std::size_t receiving_ = 0;  // chunks that jobs are writing
    std::shared_ptr<Loading> loading_;
    bool may_load_ = false;
    bool is_closed_ = false;
};

}  // namespace cairn::server
