// One node's copy of one store, kept by Raft. The replica connects the store's Raft group with the
// queues for reads and writes, the state machine, snapshots and the history.
//
// Lives on the Raft thread. It doesn't block and uses no sockets or system clock, so the simulation
// runs the same code. It asks for a turn through `request_turn`. One turn handles everything since
// the last one: one proposal, one ReadIndex round, one batch of events. Its owner then flushes the
// transport and the reply channels.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "raft/core/node.h"
#include "server/base/clock.h"
#include "server/store/applier.h"
#include "server/store/backend.h"
#include "server/store/history/history_copier.h"
#include "server/store/history/history_keeper.h"
#include "server/store/history/history_reads.h"
#include "server/store/idle_turns.h"
#include "server/store/leadership.h"
#include "server/store/lineage.h"
#include "server/store/node_state.h"
#include "server/store/procedure.h"
#include "server/store/read/read_service.h"
#include "server/store/snapshot/backup_service.h"
#include "server/store/snapshot/log_sender.h"
#include "server/store/snapshot/snapshot_service.h"
#include "server/store/store_state.h"
#include "server/store/token_keeper.h"
#include "server/store/wait/wait_service.h"
#include "server/store/write/admission.h"
#include "server/store/write/clock_keeper.h"
#include "server/store/write/version_keeper.h"
#include "server/store/write/write_queue.h"

namespace cairn::server {

inline constexpr std::string_view store_is_damaged =
    "The data of this store on this node is damaged. Its leader repairs it; if there is none, "
    "restore the store from a backup.";

struct ReplicaOptions {
    std::uint64_t cluster_id = 0;
    WriteQueueLimits writes;
    ReadLimits reads;
    fsm::HistoryOptions history;
    DiskHistoryOptions disk_history;
    LongJobOptions long_jobs;
    SnapshotLimits snapshots;
    // For a job that has freed much memory and is about to allocate as much.
    std::function<void()> release_free_memory = [] {};
    std::size_t token_bytes_max = std::size_t{64} << 20U;  // for the tokens of all stores
    // Limit for the log entries of one turn: an entry counts 1, an event 1, and every 4 KiB of its
    // command and result 1. A unit takes a few microseconds. The last entry may exceed it. A turn
    // also ends after turn_ns_max.
    std::size_t applied_per_turn_max = 1000;
    std::int64_t hand_over_pause_ns = 0;  // between the first attempts because of a bad disk
    std::uint64_t random_seed = 0;
    LineageOptions lineage;
    // Created with all rights if the cluster doesn't have it and hasn't revoked it.
    std::optional<fsm::Token> operator_token;
    // Nobody is served before the cluster has a token.
    bool needs_tokens = false;
    bool accepts_plain_peers = false;  // then enabling the users gets a warning
    // Asks for a turn after this time at the latest. Without it, rounds begin without gathering.
    std::function<void(std::int64_t delay_ns)> request_turn_in;
    fsm::Version supported_version = fsm::latest_version;  // less only in tests
    // Why this process can't apply the log any further: it needs a later program, or a snapshot
    // can't be loaded. Must not return: all later answers would be wrong.
    std::function<void(const std::string&)> on_unsupported = [](const std::string&) {
        std::abort();
    };
    // Optional, for the simulation: the result of each entry.
    std::function<void(fsm::StoreId, const raft::Entry&, const fsm::Output&,
                       std::span<const fsm::Event>)>
        on_applied;
    // Optional: every write that another node forwarded.
    std::function<void(const WriteQueue::Answered&)> on_peers_write;
};

// What a replica works with. All of it outlives the replica.
struct ReplicaSurroundings {
    raft::Storage& storage;
    raft::Transport& transport;
    JobRunner runner;  // the snapshot thread
    std::shared_ptr<raft::SnapshotStore> snapshots;
    NodeState& node;
    StoreView& view;
    Clock& clock;
    // Asks for a call of turn() soon; several requests may share one.
    std::function<void()> request_turn;
};

class Replica final : public raft::NodeHandler {
 public:
    // `state` is the snapshot that the core's log continues.
    Replica(raft::Core core, fsm::StateMachine state, const ReplicaOptions& options,
            ReplicaSurroundings surroundings);
    // Applies the entries of raft::CoreStart::stored, and blocks meanwhile. If there are any, call
    // this before anything else.
    void replay(raft::WalEntryReader& reader, std::span<const raft::EntryRange> stored);

    // Any request but those that the node answers itself (server/node/node_host.h).
    void submit(AnyRequest request, ReplyChannel& channel);
    void turn();
    void tick(std::int64_t steady_ns, std::int64_t utc_ns);
    // Heartbeats have shown that it has applied all that was committed at NodeState::confirmed_ns.
    void on_confirmed() { reads_.on_confirmed(host_.confirmed_ns, steady_ns_); }
    // The steady time up to which it needs no tick and no turn, if heartbeats keep confirming it.
    std::int64_t quiescent_until_ns();
    // The steady time up to which only its core needs punctual ticks; 0 after recent activity.
    std::int64_t idle_until_ns();
    // Between these two it gets no tick and no turn. The owner calls wake() from within
    // `request_turn`.
    void quiesce() { view_.is_quiescent = true; }
    void wake();
    void on_persisted(raft::Sequence sequence);
    // See raft::TransportReceiver. on_message() and on_note() don't ask for the turn that they
    // need.
    void on_message(raft::Message message);
    void on_note(raft::NodeId from, v1::PeerNote& note);
    void on_receiving(raft::NodeId peer, bool entries, std::int64_t steady_ns);
    void on_peer_connected(raft::NodeId peer);
    void on_peer_disconnected(raft::NodeId peer);
    void on_claimed(raft::NodeId by, raft::ClaimDuration duration) {
        lineage_.on_claimed(by, duration, clock_.steady_ns());
    }

    // See VersionKeeper::follow().
    void follow_version(fsm::Version cluster_version);
    // The limits that it replicates when it leads.
    void set_limits(const fsm::Limits& wanted);
    // For the log.
    void set_name(const std::string& name);
    // Drops the oldest changes in memory down to this size. They may grow again afterwards.
    void shrink_history(std::size_t bytes);
    // See fsm::StateMachine::relocate(). Returns nullopt while the data is away.
    std::optional<std::string> relocate_values(std::string_view after, std::size_t count,
                                               std::size_t allocation_bytes_max,
                                               bool (*is_beside_hole)(const void*)) {
        fsm::StateMachine* const data = state_.data();
        return data != nullptr ? std::optional(data->relocate(after, count, allocation_bytes_max,
                                                              is_beside_hole))
                               : std::nullopt;
    }
    // Answers everything that waits and rejects later requests.
    void stop();
    // The same for a store that is deleted, which needs no more turns. It gives back its part of
    // the NodeState, so any thread can destroy it once its jobs have ended.
    void close();

    const Applier::Statistics& statistics() const { return applier_.statistics(); }
    fsm::StoreId id() const { return view_.id; }
    const std::string& log_prefix() const { return snapshots_.log_prefix; }
    // Returns a log time before which no value or token expires, or nullopt if none has a TTL.
    // That time is in the past while the data is away, and while entries await a leader.
    std::optional<std::int64_t> earliest_deadline_ns() const;
    bool leads() const { return node_.core().is_leader(); }
    // Whether it has a version at which it takes requests; see VersionKeeper.
    bool is_served() const { return summary().version() >= fsm::oldest_served_version; }
    // It leads, and has applied all entries of earlier terms.
    bool may_propose() const;
    // Whether it has ever applied an entry of the leader's term, and known the tokens.
    bool has_caught_up() const;
    // Whether its data was damaged at the start, and no leader has replaced it yet.
    bool is_damaged() const { return is_damaged_; }
    // Whether the configuration or the leader has changed since the last call.
    bool take_configuration_change() { return std::exchange(has_configuration_changed_, false); }
    // For channels that missed something: the next events after a place, at most `events_max`. If
    // that many, there may be more. Returns null while the data is away.
    std::shared_ptr<EventBatch> events_after(const fsm::Cursor& place,
                                             std::size_t events_max) const;

    const StoreState& state() const { return state_; }
    const fsm::StateSummary& summary() const { return state_.summary(); }
    fsm::StateSizes sizes() const { return state_.sizes(); }
    const raft::Core& core() const { return node_.core(); }
    const raft::Node& node() const { return node_; }
    // A caller that changes the group through it asks for a turn.
    raft::Node& node() { return node_; }
    void request_turn() { request_turn_(); }
    const HistoryKeeper& disk_history() const { return history_keeper_; }
    HistoryKeeper& disk_history() { return history_keeper_; }
    const HistoryReads& history_reads() const { return history_reads_; }
    const WriteQueue& writes() const { return writes_; }
    WriteQueue& writes() { return writes_; }
    const WaitService& waits() const { return waits_; }
    const ReadService& reads() const { return reads_; }
    const SnapshotService& snapshots() const { return snapshots_; }
    SnapshotService& snapshots() { return snapshots_; }
    const Lineage& lineage() const { return lineage_; }
    Lineage& lineage() { return lineage_; }
    const Leadership& leadership() const { return leadership_; }
    Leadership& leadership() { return leadership_; }
    const TokenKeeper& tokens() const { return tokens_; }
    const VersionKeeper& versions() const { return versions_; }

    // raft::NodeHandler
    bool is_ready_for(const raft::Entry& entry) override {
        return applier_.prepare(data_to_apply(), entry);
    }
    bool on_committed(const raft::Entry& entry) override;
    void on_read(const raft::ReadState& read) override { reads_.on_read(read); }
    void on_leadership_changed() override;
    void on_configuration_changed() override { has_configuration_changed_ = true; }
    void on_snapshot_wanted(raft::NodeId peer) override { snapshots_.on_wanted(peer); }
    void on_snapshot_chunk(const raft::InstallSnapshot& chunk) override {
        snapshots_.on_chunk(chunk);
    }
    void on_snapshot_reply(const raft::InstallSnapshotReply& reply) override {
        snapshots_.on_reply(reply);
    }

 private:
    // All parts that can wait for a time (next_turn.h). They stop and close in this order.
    template <class Use>
    void for_each_part(const Use& use) {
        [&use](auto&... part) { (use(part), ...); }(
            lender_, clock_keeper_, writes_, versions_, waits_, history_keeper_, history_copier_,
            history_reads_, reads_, snapshots_, log_sender_, lineage_, leadership_, tokens_,
            procedures_, backups_);
    }
    std::int64_t next_turn_ns();

    void admit(const EndWait& end, ReplyChannel& channel);
    void admit(const EndStreams& end, ReplyChannel& channel);
    template <class SomeRequest>
    void admit(std::shared_ptr<SomeRequest> request, ReplyChannel& channel);
    void start(AskedPointer<Write> write);
    void start(const AskedPointer<GetStatus>& asked);
    void start(AskedPointer<ConfirmTokens> asked);
    void start(AskedPointer<TransferLeadership> asked) { leadership_.submit(std::move(asked)); }
    void start(const AskedPointer<TakeSnapshot>& asked) { backups_.take_snapshot(asked); }
    void start(AskedPointer<ListWaiters> asked) { waits_.submit(std::move(asked)); }
    void start(AskedPointer<ReadPiece> asked);
    void start(const AskedPointer<ReadRanges>& asked);
    // All other requests are reads.
    template <class SomeRead>
    void start(std::shared_ptr<SomeRead> read);

    // Returns whether more entries wait for the next turn.
    bool apply_committed();
    void publish_events();
    // apply_committed() asks for entries only while the data is here.
    fsm::StateMachine& data_to_apply() {
        RAFT_ASSERT(state_.data() != nullptr);
        return *state_.data();
    }
    bool has_memory_for(const Write& write) const;
    void report_use(const MemoryUse& use);
    void show_state();
    LoadedValues loaded_values() const;
    void request_next_turn(bool has_more);
    void serve_reads();
    // Prepares a state machine that was loaded or installed.
    void adopt_state(fsm::StateMachine& data);
    void note_version();
    void install(std::optional<fsm::StateMachine> state, const std::string& error);

    raft::Storage& storage_;
    raft::Transport& transport_;
    const ReplicaOptions options_;
    NodeState& host_;
    StoreView& view_;
    Clock& clock_;
    std::function<void()> request_turn_;

    StoreState state_;
    StateLender lender_{state_, options_.long_jobs, request_turn_};
    raft::Node node_;
    Admission admission_;
    WriteQueue writes_;
    WaitService waits_;
    HistoryKeeper history_keeper_;
    HistoryReads history_reads_;
    HistoryCopier history_copier_;
    ReadService reads_;
    const SnapshotDependencies snapshot_dependencies_;
    SnapshotService snapshots_;
    LogSender log_sender_;
    BackupService backups_;
    Lineage lineage_;
    VersionKeeper versions_;
    ClockKeeper clock_keeper_;
    Applier applier_;
    Leadership leadership_;
    TokenKeeper tokens_;
    // It comes last, so that procedures end before the parts that they use. Constructors only keep
    // a reference.
    Procedures procedures_{request_turn_};

    std::int64_t steady_ns_;  // when the current event or turn began
    std::int64_t last_sweep_ns_ = 0;
    IdleTurns idle_turns_{options_.random_seed, steady_ns_};
    fsm::Version version_ = 0;  // the state machine's, as it was logged
    MemoryUse reported_;        // its part of NodeState::used
    bool is_damaged_ = node_.core().lacks_lost_entries();
    bool has_configuration_changed_ = false;
    bool has_caught_up_ = false;
    const bool began_empty_ = node_.core().log().last_index() == 0 || node_.core().needs_copy();
    bool stopped_ = false;
};

}  // namespace cairn::server
