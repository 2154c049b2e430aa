// Snapshots of the state machine: takes them to trim the log, sends them to members that need
// trimmed entries, and installs those that the leader sends.
//
// Owned by the replica, on the Raft thread; the snapshot thread reads and writes the files. A
// snapshot is taken in slices between turns, while entries are applied. One is taken and one is
// received at a time. The log is not trimmed beyond a snapshot that is being sent, or the member
// would need another one afterwards; but the log may not become too large. Slices and windows limit
// the memory.
//
// A node has no memory for two states. Once a received snapshot is verified and on disk, the log
// continues after it, the old state is dropped (fsm::StateMachine::drop), and the new one is
// loaded. The node is then like one that starts with this file, but it takes entries and votes.
//
// If a snapshot can't be written, the log grows until a retry succeeds, or up to its limit
// (server/node/log_room.h). A snapshot that turns out to be damaged is replaced with a new one.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/snapshot.h"
#include "fsm/state_machine.h"
#include "raft/core/node.h"
#include "raft/core/storage.h"
#include "raft/disk/snapshot_store.h"
#include "server/node/log_trimmer.h"
#include "server/node/snapshot_limits.h"

namespace cairn::server {

// Runs `work` on the snapshot thread, then `done` on the Raft thread, in the order of run() and
// never before it returns.
class SnapshotRunner {
 public:
    virtual ~SnapshotRunner() = default;
    // False if too many jobs wait; then neither is called.
    virtual bool run(std::function<void(raft::SnapshotStore&)> work,
                     std::function<void()> done) = 0;
    // For a job that has freed much memory and is about to allocate as much.
    virtual void release_free_memory() {}
};

// Why a file could not be read; empty if it was.
std::string error_text(const raft::IoResult<void>& read, const raft::SnapshotReader& reader);

class SnapshotService {
 public:
    // Replaces the dropped state. Without a new one the node can't go on, and `error` says why.
    using Install =
        std::function<void(std::optional<fsm::StateMachine> state, const std::string& error)>;

    SnapshotService(raft::Node& node, raft::Storage& storage, fsm::StateMachine& state_machine,
                    SnapshotRunner& runner, const SnapshotLimits& limits, std::uint64_t cluster_id,
                    Install install, std::function<void()> request_turn);

    // What has to be durable before a snapshot lets the log go. `begin` is called when a snapshot
    // begins, which is then not finished while `is_running`.
    struct Preparation {
        std::function<void()> begin = [] {};
        std::function<bool()> is_running = [] { return false; };
    };
    Preparation preparation;

    // After the turn's entries have been applied.
    void turn(std::int64_t now_ns);
    // Takes a snapshot now. `done` gets its index, or 0 and an error. There is no timeout.
    using Taken = std::function<void(raft::Index index, const std::string& error)>;
    void take(Taken done);

    // The newest snapshot can't be read; `detail` is one line for the log.
    void on_damaged(const std::string& detail);
    // Whether the last attempt to write a snapshot, own or received, has failed.
    bool is_failing() const { return has_failed_ || now_ns_ < receiving_fails_until_ns_; }
    void set_dispensable(std::vector<raft::NodeId> members) {
        trimmer_.set_dispensable(std::move(members));
    }

    void on_wanted(raft::NodeId peer);
    void on_chunk(const raft::InstallSnapshot& chunk);
    void on_reply(const raft::InstallSnapshotReply& reply);

    raft::Index last_index() const { return last_index_; }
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
        std::int64_t began_ns = 0;
        std::uint64_t bytes = 0;
        std::size_t unwritten_bytes = 0;
        std::string error;
        bool read_all = false;
        bool is_committing = false;
        bool forgets = false;  // it is the first after the past was forgotten
        bool abandoned = false;
        std::string job_error;  // used by jobs only: the first error
    };
    struct Sending {
        raft::NodeId peer = 0;
        raft::SnapshotMeta meta;
        raft::SnapshotContent content;
        std::uint64_t sent_offset = 0;
        std::uint64_t acknowledged_offset = 0;
        std::uint64_t furthest_offset = 0;  // ever acknowledged
        std::int64_t progress_ns = 0;       // when that last grew
        std::int64_t resent_ns = 0;
        bool sent_all = false;  // since the member last started over
        bool failed = false;    // given up after a pause, or a bad file would be retried in a loop
        bool over = false;      // to be removed
        // While a job is reading, the rest belongs to it.
        bool reading = false;
        std::unique_ptr<raft::SnapshotReader> reader;
        std::string chunk;
        std::string error;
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
        fsm::LoadFailure failure;
    };

    // Runs a job of taking_ unless an earlier one failed.
    bool run_taking(std::function<boost::system::error_code(raft::SnapshotStore&)> work,
                    std::function<void()> done);
    void maybe_begin();
    bool is_log_long() const;
    void begin();
    void answer_waiting(raft::Index index, const std::string& error);
    void write_slices();
    void commit();
    void finish_taking(const std::string& error);
    void note_written(raft::Index index);
    std::shared_ptr<Taking> end_taking();
    void abandon_file();
    raft::Index oldest_sent_index() const;

    raft::SnapshotMeta meta_of(const raft::LogPosition& last_included,
                               const raft::Configuration& configuration) const;
    void open(const std::shared_ptr<Sending>& sending);
    void pump(const std::shared_ptr<Sending>& sending);
    void send_chunk(const std::shared_ptr<Sending>& sending, std::uint64_t offset);
    void tend_sending();
    static void receive(raft::SnapshotStore& store, const raft::SnapshotMeta& meta,
                        const raft::InstallSnapshot& chunk, Received& received);
    void on_received(const raft::InstallSnapshot& chunk, Received& received);
    void start_loading();

    raft::Node& node_;
    raft::Storage& storage_;
    fsm::StateMachine& state_machine_;
    SnapshotRunner& runner_;
    const SnapshotLimits limits_;
    const std::uint64_t cluster_id_;
    Install install_;
    std::function<void()> request_turn_;

    std::int64_t now_ns_ = 0;
    std::int64_t retry_at_ns_ = 0;
    raft::Index last_index_ = 0;  // of the newest snapshot on disk
    fsm::Index forgotten_index_;  // of the state when the last one began
    bool is_damaged_ = false;     // that one
    bool has_failed_ = false;     // the last one that was taken
    std::int64_t receiving_fails_until_ns_ = 0;
    LogTrimmer trimmer_;
    Statistics statistics_;
    std::uint64_t written_slices_ = 0;
    std::shared_ptr<Taking> taking_;
    std::vector<Taken> waiting_;
    std::vector<std::shared_ptr<Sending>> sending_;
    std::size_t receiving_ = 0;  // chunks that jobs are writing
    std::shared_ptr<Loading> loading_;
    bool is_loading_queued_ = false;
};

// The state that the newest snapshot holds; nothing, and why, when it can't be had. Reads all of
// it: for the snapshot thread, and for the start.
std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotStore& store,
                                                    fsm::LoadFailure& failure);
std::optional<fsm::StateMachine> load_state_machine(raft::SnapshotReader& reader,
                                                    fsm::LoadFailure& failure);

}  // namespace cairn::server
