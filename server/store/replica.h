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

#include "cairn/server/v1/command.pb.h"
#include "fsm/state_machine.h"
#include "raft/base/statistics.h"
#include "raft/core/node.h"
#include "server/base/clock.h"
#include "server/store/backend.h"
#include "server/store/backoff.h"
#include "server/store/history/history_copier.h"
#include "server/store/history/history_keeper.h"
#include "server/store/history/history_reads.h"
#include "server/store/lineage.h"
#include "server/store/node_state.h"
#include "server/store/read/read_service.h"
#include "server/store/snapshot/backup_service.h"
#include "server/store/snapshot/snapshot_service.h"
#include "server/store/write/log_room.h"
#include "server/store/write/version_keeper.h"
#include "server/store/write/write_queue.h"

namespace cairn::server {

struct ReplicaOptions {
    std::uint64_t cluster_id = 0;
    WriteLimits writes;
    ReadLimits reads;
    fsm::HistoryOptions history;
    DiskHistoryOptions disk_history;
    SnapshotLimits snapshots;
    BackupLimits backups;
    // Limit for the log entries of one turn: an entry counts 1, an event 1, and every 4 KiB of its
    // command and result 1. A unit takes a few microseconds. The last entry may exceed it. A turn
    // also ends after turn_ns_max.
    std::size_t applied_per_turn_max = 1000;
    std::uint64_t random_seed = 0;
    LineageOptions lineage;
    // Created with all rights if the cluster doesn't have it and hasn't revoked it.
    std::optional<fsm::Token> operator_token;
    // Nobody is served before the cluster has a token.
    bool needs_tokens = false;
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
    SnapshotRunner& runner;
    NodeState& node;
    StoreView& view;
    Clock& clock;
    std::int64_t hand_over_pause_ns = 0;  // between the first attempts because of a bad disk
    // Asks for a call of turn() soon; several requests may share one.
    std::function<void()> request_turn;
};

class Replica final : public raft::NodeHandler {
 public:
    // `state` is the state at the beginning of the core's log.
    Replica(raft::Core core, fsm::StateMachine state, const ReplicaOptions& options,
            ReplicaSurroundings surroundings);

    // Any request but those that the node answers itself (server/node/node_host.h).
    void submit(AnyRequest request, ReplyChannel& channel);
    void turn();
    void tick(std::int64_t steady_ns, std::int64_t utc_ns);
    void on_persisted(raft::Sequence sequence);
    // See raft::TransportReceiver. on_message() and on_note() don't ask for the turn that they
    // need.
    void on_message(raft::Message message);
    void on_note(raft::NodeId from, v1::PeerNote& note);
    void on_receiving(raft::NodeId peer, bool entries, std::int64_t steady_ns);
    void on_peer_connected(raft::NodeId peer);
    void on_peer_disconnected(raft::NodeId peer);
    void on_claimed(raft::NodeId by) { lineage_.on_claimed(by, clock_.steady_ns()); }

    // If this node leads, hands leadership to hand_over_target(). Returns the new leader, or 0.
    raft::NodeId hand_over_leadership(raft::NodeId avoided = 0);
    // The limits that it replicates when it leads.
    void set_limits(const fsm::Limits& wanted);
    // For the log.
    void set_name(const std::string& name);
    // See fsm::StateMachine::relocate().
    std::string relocate_values(std::string_view after, std::size_t count) {
        return state_machine_.relocate(after, count);
    }
    // Answers everything that waits and rejects later requests.
    void stop();
    // The same for a store that is deleted, which needs no more turns. It gives back its part of
    // the NodeState, so any thread can destroy it once its jobs have ended.
    void close();

    struct Statistics {
        std::uint64_t leader_changes = 0;
        std::uint64_t applied_entries = 0;
        std::uint64_t changed_bytes = 0;  // fsm::Event::memory_bytes() of all events
        raft::DurationHistogram apply;    // of all entries of a turn
    };
    const Statistics& statistics() const { return statistics_; }
    fsm::StoreId id() const { return view_.id; }
    const std::string& log_prefix() const { return snapshots_.log_prefix; }
    bool leads() const { return node_.core().is_leader(); }
    // It leads, and has applied all entries of earlier terms.
    bool may_propose() const;
    // Whether it has ever applied an entry of the leader's term, and known the tokens.
    bool has_caught_up() const { return has_caught_up_; }
    // When this node learned of the leader; 0: there is none.
    std::int64_t leader_since_utc_ns() const { return leader_since_utc_ns_; }
    // Whether the configuration or the leader has changed since the last call.
    bool take_configuration_change() { return std::exchange(has_configuration_changed_, false); }
    // What the gateways may rely on. Null: not known yet.
    const fsm::SharedTokens& visible_tokens() const { return visible_tokens_; }
    bool is_operator_token_revoked() const;
    bool may_administrate(fsm::TokenId sender) const;
    // For channels that missed something: the next events after a place, at most `events_max`. If
    // that many, there may be more.
    std::shared_ptr<EventBatch> events_after(const fsm::Cursor& place,
                                             std::size_t events_max) const;

    const fsm::StateMachine& state_machine() const { return state_machine_; }
    const raft::Core& core() const { return node_.core(); }
    const raft::Node& node() const { return node_; }
    // A caller that changes the group through it asks for a turn.
    raft::Node& node() { return node_; }
    void request_turn() { request_turn_(); }
    const fsm::History& history() const { return state_machine_.history(); }
    const HistoryKeeper& disk_history() const { return history_keeper_; }
    const HistoryReads& history_reads() const { return history_reads_; }
    const BackupService& backups() const { return backups_; }
    const WriteQueue& writes() const { return writes_; }
    WriteQueue& writes() { return writes_; }
    const ReadService& reads() const { return reads_; }
    const SnapshotService& snapshots() const { return snapshots_; }
    SnapshotService& snapshots() { return snapshots_; }
    const Lineage& lineage() const { return lineage_; }
    Lineage& lineage() { return lineage_; }

    // raft::NodeHandler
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
    struct Transfer {
        AskedPointer<TransferLeadership> asked;
        bool is_begun = false;  // so it may still happen after the deadline
    };

    void admit(const EndWait& end, ReplyChannel& channel);
    void admit(const EndStreams& end, ReplyChannel& channel);
    template <class SomeRequest>
    void admit(std::shared_ptr<SomeRequest> request, ReplyChannel& channel);
    void start(AskedPointer<Write> write);
    void start(const AskedPointer<GetStatus>& asked);
    void start(AskedPointer<TransferLeadership> asked);
    void start(const AskedPointer<TakeSnapshot>& asked);
    void start(AskedPointer<ReadPiece> asked);
    void start(const AskedPointer<ReadRanges>& asked);
    // All other requests are reads.
    template <class SomeRead>
    void start(std::shared_ptr<SomeRead> read);
    void open_backup(AskedPointer<CreateBackup> asked, Failure failure);
    void ask_for_transfer(Transfer& transfer);
    void finish_transfers();
    void expire_snapshot_requests();

    void take_share();
    void report_use(const MemoryUse& use);
    void show_state();
    void request_next_turn(bool has_more);
    std::int64_t next_turn_ns();
    void serve_reads();
    void maybe_propose_clock();
    void prefetch_from(raft::Index first);
    // Prepares a state machine that was loaded or installed.
    void adopt_state();
    void note_version();
    void note_data_limit();
    void recover_tokens();
    void note_tokens();
    void confirm_tokens();
    void maybe_create_operator_token();
    bool revokes_operator_token(const Write& write) const;
    void watch_disk();
    raft::NodeId successor(raft::NodeId avoided) const;
    void install(std::optional<fsm::StateMachine> state, const std::string& error);
    void note_leader();
    std::int64_t leaderless_ns() const;

    raft::Storage& storage_;
    raft::Transport& transport_;
    const ReplicaOptions options_;
    NodeState& host_;
    StoreView& view_;
    Clock& clock_;
    std::function<void()> request_turn_;

    fsm::StateMachine state_machine_;
    raft::Node node_;
    LogRoom log_room_;
    WriteQueue writes_;
    HistoryKeeper history_keeper_;
    HistoryReads history_reads_;
    HistoryCopier history_copier_;
    ReadService reads_;
    SnapshotService snapshots_;
    BackupService backups_;
    Lineage lineage_;
    VersionKeeper versions_;
    Backoff hand_overs_;  // because of the disk

    std::vector<Transfer> transfers_;
    std::vector<AskedPointer<TakeSnapshot>> snapshot_requests_;
    std::vector<fsm::Event> events_;  // of this turn
    std::int64_t steady_ns_;          // when the current event or turn began
    std::int64_t leaderless_since_ns_;
    std::int64_t last_sweep_ns_ = 0;
    std::int64_t idle_until_ns_ = 0;      // ticks before it need no turn
    std::int64_t busy_tick_ns_ = 0;       // the last tick that had one
    std::int64_t clock_proposed_ns_ = 0;  // log time at which the last clock command was proposed
    bool clock_pending_ = false;
    raft::Term clocked_term_ = 0;  // the last in which this node, as leader, checked the clock
    fsm::Version version_ = 0;     // the state machine's, as the transport knows it
    std::uint64_t data_limit_bytes_ = fsm::Limits::none;  // as it was logged
    MemoryUse reported_;                                  // its part of NodeState::used
    std::size_t divisor_ = 1;  // that its history in memory is limited by
    OwnRequests own_requests_;
    fsm::SharedTokens visible_tokens_;
    bool knows_tokens_ = false;
    bool is_confirming_tokens_ = false;
    bool is_creating_token_ = false;
    bool has_reported_revocation_ = false;
    std::int64_t create_token_after_ns_ = 0;
    raft::NodeId handed_to_ = 0;  // the last attempt because of the disk
    std::string clock_command_;
    raft::NodeId known_leader_ = 0;
    raft::Term known_term_ = 0;
    std::int64_t leader_since_utc_ns_ = 0;
    std::int64_t apply_began_ns_ = 0;  // in this turn; 0: nothing was applied
    std::size_t applied_ = 0;          // in this turn, see ReplicaOptions::applied_per_turn_max
    raft::Index prefetched_index_ = 0;
    Statistics statistics_;
    bool has_configuration_changed_ = false;
    bool has_caught_up_ = false;
    bool stopped_ = false;
};

std::string_view role_text(raft::RoleName role);

// The best voter to hand leadership to: it was heard recently, keeps up and has the longest log.
// One with a healthy disk comes first, then one that isn't `avoided`. 0: none, or this node doesn't
// lead.
raft::NodeId hand_over_target(const raft::Core& core, raft::NodeId avoided = 0,
                              const std::function<bool(raft::NodeId)>& is_healthy = {});

}  // namespace cairn::server
