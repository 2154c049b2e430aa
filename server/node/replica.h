// One node's copy of the values, kept by Raft. The replica connects the Raft node with the queues
// for reads and writes, the state machine, snapshots and the membership.
//
// Lives on the Raft thread. It doesn't block and uses no sockets or system clock, so the simulation
// runs the same code. It asks for a turn through `request_turn`. One turn handles everything since
// the last one: one proposal, one ReadIndex round, one batch of events.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/history.h"
#include "fsm/state_machine.h"
#include "raft/base/statistics.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/base/clock.h"
#include "server/node/backend.h"
#include "server/node/backoff.h"
#include "server/node/backup_service.h"
#include "server/node/busy_members.h"
#include "server/node/disk_monitor.h"
#include "server/node/history_copier.h"
#include "server/node/lineage.h"
#include "server/node/link_probe.h"
#include "server/node/log_room.h"
#include "server/node/member_limits.h"
#include "server/node/membership.h"
#include "server/node/read_service.h"
#include "server/node/recent_peak.h"
#include "server/node/snapshot_service.h"
#include "server/node/version_keeper.h"
#include "server/node/write_queue.h"

namespace cairn::server {

struct ReplicaOptions {
    std::uint64_t cluster_id = 0;
    std::string http_address;
    std::string etcd_url;  // empty: this node doesn't serve the etcd API
    std::string raft_address;
    WriteLimits writes;
    ReadLimits reads;
    std::optional<fsm::Limits> limits;  // what this node has memory for; none only in tests
    fsm::HistoryOptions history;
    DiskHistoryOptions disk_history;
    SnapshotLimits snapshots;
    BackupLimits backups;
    // Limit for the log entries of one turn: an entry counts 1, an event 1, and every 4 KiB of its
    // command and result 1. A unit takes a few microseconds. The last entry may exceed it. A turn
    // also ends after turn_ns_max.
    std::size_t applied_per_turn_max = 1000;
    DiskOptions disk;
    std::uint64_t random_seed = 0;
    MembershipOptions membership;
    LineageOptions lineage;
    // Created with all rights if the cluster doesn't have it and hasn't revoked it.
    std::optional<fsm::Token> operator_token;
    // Nobody is served before the cluster has a token.
    bool needs_tokens = false;
    // Asks for a turn after this time at the latest. Without it, rounds begin without gathering.
    std::function<void(std::int64_t delay_ns)> request_turn_in;
    // On the raft thread: the members have changed; this node was removed.
    std::function<void(const Membership::Members&)> on_members = [](const auto&) {};
    std::function<void()> on_removed = [] {};
    fsm::Version supported_version = fsm::latest_version;  // less only in tests
    // Why this process can't apply the log any further: it needs a later program, or a snapshot
    // can't be loaded. Must not return: all later answers would be wrong.
    std::function<void(const std::string&)> on_unsupported = [](const std::string&) {
        std::abort();
    };
    // Optional, for the simulation: the result of each entry.
    std::function<void(const raft::Entry&, const fsm::Output&, std::span<const fsm::Event>)>
        on_applied;
    // Optional: every write that another node forwarded.
    std::function<void(const WriteQueue::Answered&)> on_peers_write;
    // Must answer the request, now or later.
    std::function<void(AskedPointer<GetMetrics>)> on_metrics = [](AskedPointer<GetMetrics> asked) {
        answer(asked);
    };
};

class Replica final : public raft::NodeHandler, public raft::TransportReceiver {
 public:
    // `request_turn` asks for a call of turn() soon; several requests may share one. `state` is the
    // state at the beginning of the core's log.
    Replica(raft::Core core, fsm::StateMachine state, raft::Storage& storage,
            raft::Transport& transport, SnapshotRunner& runner, const ReplicaOptions& options,
            NodeView& view, Clock& clock, std::function<void()> request_turn);

    // From the gateways.
    void submit(AnyRequest request, ReplyChannel& channel);
    // Before the first turn: every gateway's channel, and the address if it wasn't known earlier.
    void add_channel(ReplyChannel& channel) { channels_.push_back(&channel); }
    void set_http_address(const std::string& address) { options_.http_address = address; }
    void set_etcd_url(const std::string& url) { options_.etcd_url = url; }

    void turn();
    void tick();
    void on_persisted(raft::Sequence sequence);

    // If this node leads, hands leadership to hand_over_target(). Returns the new leader, or 0.
    raft::NodeId hand_over_leadership(raft::NodeId avoided = 0);
    // See fsm::StateMachine::relocate().
    std::string relocate_values(std::string_view after, std::size_t count) {
        return state_machine_.relocate(after, count);
    }
    // Answers everything that waits and rejects later requests.
    void stop();

    struct Statistics {
        std::uint64_t leader_changes = 0;
        std::uint64_t applied_entries = 0;
        std::uint64_t changed_bytes = 0;  // fsm::Event::memory_bytes() of all events
        raft::DurationHistogram apply;    // of all entries of a turn
    };
    const Statistics& statistics() const { return statistics_; }
    ClusterStatus cluster_status() const;

    bool leads() const { return node_.core().is_leader(); }
    const DiskMonitor& disk() const { return disk_; }
    const fsm::StateMachine& state_machine() const { return state_machine_; }
    const raft::Node& node() const { return node_; }
    const fsm::History& history() const { return state_machine_.history(); }
    // For channels that missed something: the next events after a place, at most `events_max`. If
    // that many, there may be more.
    std::shared_ptr<EventBatch> events_after(const fsm::Cursor& place,
                                             std::size_t events_max) const;
    const HistoryKeeper& disk_history() const { return history_keeper_; }
    const HistoryReads& history_reads() const { return history_reads_; }
    const BackupService& backups() const { return backups_; }
    const WriteQueue& writes() const { return writes_; }
    const ReadService& reads() const { return reads_; }
    const SnapshotService& snapshots() const { return snapshots_; }
    const Membership& membership() const { return membership_; }
    const Lineage& lineage() const { return lineage_; }

    // raft::NodeHandler
    bool on_committed(const raft::Entry& entry) override;
    void on_read(const raft::ReadState& read) override { reads_.on_read(read); }
    void on_leadership_changed() override;
    void on_configuration_changed() override { membership_.on_change(); }
    void on_snapshot_wanted(raft::NodeId peer) override { snapshots_.on_wanted(peer); }
    void on_snapshot_chunk(const raft::InstallSnapshot& chunk) override {
        snapshots_.on_chunk(chunk);
    }
    void on_snapshot_reply(const raft::InstallSnapshotReply& reply) override {
        snapshots_.on_reply(reply);
    }
    // raft::TransportReceiver
    void on_message(raft::Message message) override;
    void on_application(raft::NodeId from, std::string_view bytes) override;
    void on_receiving(raft::NodeId peer, bool entries) override;
    void on_peer_connected(raft::NodeId peer) override;
    void on_peer_disconnected(raft::NodeId peer) override;
    void on_removed(raft::NodeId by) override;
    void on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) override;
    void on_claimed(raft::NodeId by) override { lineage_.on_claimed(by, clock_.steady_ns()); }
    void on_delivered() override { request_turn_(); }

 private:
    // For requests of the replica itself.
    class OwnRequests final : public ReplyChannel {
     public:
        void finished(std::shared_ptr<Request> request) override { request->on_done(); }
        void published(const std::shared_ptr<const EventBatch>& /*batch*/) override {}
        void installed(fsm::Index /*last*/) override {}
        void flush() override {}
    };

    struct Transfer {
        AskedPointer<TransferLeadership> asked;
        bool is_begun = false;  // so it may still happen after the deadline
    };

    void admit(const EndWait& end, ReplyChannel& channel);
    template <class SomeRequest>
    void admit(std::shared_ptr<SomeRequest> request, ReplyChannel& channel);
    void start(AskedPointer<Write> write);
    void start(const AskedPointer<GetStatus>& asked);
    void start(AskedPointer<GetMetrics> asked);
    void start(AskedPointer<TransferLeadership> asked);
    void start(AskedPointer<ChangeMember> asked);
    void start(const AskedPointer<TakeSnapshot>& asked);
    void start(AskedPointer<ReadPiece> asked);
    void start(const AskedPointer<ReadRanges>& asked);
    // All other requests are reads.
    template <class SomeRead>
    void start(std::shared_ptr<SomeRead> read);
    void answer_status(AskedPointer<GetStatus> asked, Failure failure);
    void open_backup(AskedPointer<CreateBackup> asked, Failure failure);
    void ask_for_transfer(Transfer& transfer);
    void finish_transfers();
    void expire_snapshot_requests();

    void request_next_turn(bool has_more);
    void serve_reads();
    void maybe_propose_clock();
    bool may_propose() const;
    void prefetch_from(raft::Index first);
    // Prepares a state machine that was loaded or installed.
    void adopt_state();
    void note_version();
    void note_data_limit();
    void recover_tokens();
    void note_tokens();
    void confirm_tokens();
    void maybe_create_operator_token();
    bool is_operator_token_revoked() const;
    bool revokes_operator_token(const Write& write) const;
    bool may_administrate(fsm::TokenId sender) const;
    void watch_disk();
    raft::NodeId successor(raft::NodeId avoided) const;
    bool can_write() const { return !disk_.is_stalled() && !storage_.is_full(); }
    void install(std::optional<fsm::StateMachine> state, const std::string& error);
    void note_leader();
    void note_addresses();
    std::int64_t leaderless_ns() const;
    MemberStatus member_status(raft::NodeId id, const std::vector<raft::PeerStatus>& peers,
                               raft::Index last_index) const;

    raft::Storage& storage_;
    raft::Transport& transport_;
    ReplicaOptions options_;
    NodeView& view_;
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
    Membership membership_;
    Lineage lineage_;
    MemberLimits limits_;
    VersionKeeper versions_;
    DiskMonitor disk_;
    MemberDisks disks_;
    Backoff hand_overs_;  // because of the disk
    BusyMembers busy_;
    RecentPeak data_peak_;
    LinkProbe links_;
    std::vector<ReplyChannel*> channels_;
    std::vector<Transfer> transfers_;
    std::vector<AskedPointer<TakeSnapshot>> snapshot_requests_;
    std::vector<fsm::Event> events_;  // of this turn
    std::int64_t steady_ns_;          // when the current event or turn began
    std::int64_t leaderless_since_ns_;
    std::int64_t last_sweep_ns_ = 0;
    std::int64_t clock_proposed_ns_ = 0;  // log time at which the last clock command was proposed
    bool clock_pending_ = false;
    raft::Term clocked_term_ = 0;  // the last in which this node, as leader, checked the clock
    fsm::Version version_ = 0;     // the state machine's, as the transport knows it
    std::uint64_t data_limit_bytes_ = fsm::Limits::none;  // as it was logged
    OwnRequests own_requests_;
    fsm::SharedTokens visible_tokens_;  // NodeView::tokens
    bool knows_tokens_ = false;
    bool is_confirming_tokens_ = false;
    bool is_creating_token_ = false;
    bool has_reported_revocation_ = false;
    std::int64_t create_token_after_ns_ = 0;
    raft::NodeId handed_to_ = 0;  // the last attempt because of the disk
    v1::PeerNote note_;
    std::string clock_command_;
    const std::int64_t started_utc_ns_;
    raft::NodeId known_leader_ = 0;
    raft::Term known_term_ = 0;
    std::int64_t leader_since_utc_ns_ = 0;
    std::int64_t apply_began_ns_ = 0;  // in this turn; 0: nothing was applied
    std::size_t applied_ = 0;          // in this turn, see ReplicaOptions::applied_per_turn_max
    raft::Index prefetched_index_ = 0;
    Statistics statistics_;
    bool removal_told_ = false;
    bool stopped_ = false;
};

std::string_view role_text(raft::RoleName role);

// The best voter to hand leadership to: it was heard recently, keeps up and has the longest log.
// One with a healthy disk comes first, then one that isn't `avoided`. 0: none, or this node doesn't
// lead.
raft::NodeId hand_over_target(const raft::Core& core, raft::NodeId avoided = 0,
                              const std::function<bool(raft::NodeId)>& is_healthy = {});

}  // namespace cairn::server
