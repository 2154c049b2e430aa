// raft::Core: the Raft protocol of one group on one node, as a deterministic state machine.
//
// Single-threaded, without clocks, threads or I/O: what it does follows from the calls and the seed
// in its options. Its driver (raft/core/node.h) passes in messages, ticks, proposals and finished
// disk writes, then calls take_ready() and carries out what that returns.
//
// What it guarantees, with the sections of the Raft thesis:
//
// - Elections with PreVote (§9.6) and CheckQuorum (§6.2): a node that comes back can't depose a
//   leader that a majority hears; a leader that hears no majority steps down.
// - A new leader appends a no-op first. Only entries of the current term are committed by counting
//   (§3.6.2), and reads are served only after that no-op is committed (§6.4).
// - Appends are pipelined in a window of messages and bytes. After a conflict the leader skips
//   whole terms (paper, §5.3). It writes to its own disk while it replicates (§10.2.1).
// - No message leaves before the term and vote are durable, and replies acknowledge only durable
//   entries.
// - New members are learners and become voters once they keep up. Voters change by joint consensus
//   (chapter 4).
// - A node doesn't follow a leader of another history. That takes an operator's mistake, such as
//   deleting or rolling back the data of a majority (raft/core/core_history.cc).
// - Everything that can grow has a limit (raft/core/options.h).
// - Messages that break the protocol are ignored and counted; they never fail an assertion.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <span>
#include <variant>
#include <vector>

#include "raft/core/configuration.h"
#include "raft/core/configuration_change.h"
#include "raft/core/log.h"
#include "raft/core/messages.h"
#include "raft/core/options.h"
#include "raft/core/progress.h"
#include "raft/core/quorum.h"
#include "raft/core/random.h"
#include "raft/core/read_lease.h"
#include "raft/core/types.h"

namespace cairn::raft {

enum class ProposeError : std::uint8_t {
    none,
    not_leader,    // nothing appended; leader_id() may know who leads
    busy,          // nothing appended: too much is uncommitted, or not durable here
    transferring,  // nothing appended: leadership is being transferred
};

struct ProposeResult {
    ProposeError error = ProposeError::none;
    Index first_index = 0;  // the batch's entries are first_index, first_index + 1, ...
    Term term = 0;
};

struct ChangeResult {
    ChangeError error = ChangeError::none;
    Index index = 0;  // of the configuration's entry
    Term term = 0;
};

// The outcome of a read_index() call. `ok`: the read may be served once the state machine has
// applied `read_index`. Otherwise the leader changed or didn't reply, and the caller may retry.
struct ReadState {
    ReadId read_id = 0;
    bool ok = false;
    Index read_index = 0;
};

// What the driver has to do after a turn. Vectors keep their memory from turn to turn.
struct Ready {
    std::vector<Message> messages;  // send, in this order
    // Before anything more is written: all entries on disk are void, and the next has this index.
    std::optional<Index> log_start;
    // Write these in one piece, then call persisted(sequence). 0: nothing to write.
    Sequence sequence = 0;
    std::optional<HardState> hard_state;
    Index checkpoint = 0;          // see Core::checkpoint(); it comes with a hard state
    std::vector<Entry> entries;    // an entry at index i replaces everything at i and above
    std::vector<Entry> committed;  // apply, in this order
    std::vector<ReadState> reads;
    // Members whose next entry is no longer in the log. Send each the newest snapshot with
    // send_snapshot_chunk() until that returns false, or call snapshot_failed(). A member is named
    // again only after that, or when the log no longer continues the snapshot that it got.
    std::vector<NodeId> snapshots_wanted;
    // Chunks of a snapshot from the leader. Call installed() when the snapshot is durable and the
    // state machine has been replaced.
    std::vector<InstallSnapshot> snapshot_chunks;
    // Members' replies to this node's chunks.
    std::vector<InstallSnapshotReply> snapshot_replies;
    void clear();
};

// What a core starts with: the position and configuration of the newest snapshot, if any.
struct CoreStart {
    LogPosition base;
    Configuration configuration;  // in force at the base; empty: not known yet, nobody votes
    HardState hard_state;
    std::deque<Entry> entries;  // durable, consecutive from base.index + 1
    Index commit_index = 0;     // an entry that is known to be committed; 0: none after the base
    bool is_base_inherited = false;  // the snapshot is the state of an earlier group
    // Where the log ended before this node lost it, but not its term and vote. Until the log is as
    // up-to-date again, the node doesn't campaign, and votes as if it still had those entries.
    LogEnd lost_end = {};
    // If the base is a checkpoint: the entries from the snapshot up to it, which only the disk has.
    std::vector<EntryRange> stored = {};
};

enum class RoleName : std::uint8_t { follower, pre_candidate, candidate, leader };

// Counters for metrics and tests.
struct CoreStatistics {
    std::uint64_t elections_started = 0;
    std::uint64_t leaderships = 0;
    std::uint64_t quorum_losses = 0;      // stepped down by CheckQuorum
    std::uint64_t rejected_messages = 0;  // broke the protocol, ignored
    std::uint64_t truncations = 0;
    std::uint64_t lost_acknowledgements = 0;  // a member no longer had entries that it had
};

class Core {
 public:
    // `options` must be valid, and so must the configuration unless it is empty. Everything up to
    // the base counts as committed and applied. The hard state's term is at least the last entry's
    // (raft/disk/recovered_log.h).
    Core(const CoreOptions& options, CoreStart start);

    void step(Message message);
    void tick();
    // The leader's log time for the next entries, also sent to followers. While this node leads, a
    // smaller value is ignored.
    void set_clock(std::int64_t clock_ns);
    // The steady time, to be set before tick(). Leases count from it, because it also advances
    // while the process or the machine stands still.
    void set_steady_time(std::int64_t steady_ns);

    // If this node becomes the first leader of a group that inherited its state, the log begins
    // after this index. It must be higher than any index of the earlier group.
    void set_leap_index(Index index) { leap_index_ = index; }

    // How many of these payloads, from the first on, propose() accepts now if this node leads.
    std::size_t proposable(std::span<const Payload> payloads) const;
    // Appends one entry for each payload, all or none.
    ProposeResult propose(std::span<const Payload> payloads);
    // Requests a read index; a ReadState with the returned id follows. 0: not possible now, because
    // there is no leader or too many reads wait.
    ReadId read_index();
    // Transfers leadership to `target` (§3.10), and gives up after an election timeout. False when
    // this node doesn't lead or `target` isn't another voter.
    bool transfer_leadership(NodeId target);
    // Whether change_configuration() may be called now: not_leader, not_ready, pending or none.
    ChangeError may_change_configuration() const;
    // Appends a configuration that was planned from the one in force
    // (raft/core/configuration_change.h). The core completes joint consensus.
    ChangeResult change_configuration(const Configuration& next);
    // Whether this node may start elections. The driver forbids it while the disk is stalled: a
    // candidate whose vote doesn't become durable can't send anything.
    void set_may_campaign(bool may_campaign);
    // Ends this node's leadership, if it leads, without a successor.
    void resign();
    // The batch `sequence` and all before it are durable.
    void persisted(Sequence sequence);
    // Records in the log on disk, before any later entry, that a start can apply the entries up to
    // `index` at once. They must be committed and durable.
    void checkpoint(Index index);
    // A durable snapshot or a checkpoint includes `index`: drops the log before it from memory.
    // Members can still get the entries from `first_stored` on, see wanted_from_disk(). Returns the
    // first index that the disk must keep.
    Index compact(Index index, Index first_stored = index_max);
    // The compacted entries that the member's next append needs, unless its window is full.
    std::optional<EntryRange> wanted_from_disk(const Progress& progress) const;
    // Sends the first one or more of those. Does nothing if the member needs others by now.
    void send_from_disk(NodeId to, std::vector<Entry> entries);
    // A snapshot from the leader is durable: the log continues after it. The state machine must
    // have its state before anything else is applied. False, without effect, when this node is as
    // far already or leads. `log_replaced` says whether the log's entries were dropped because they
    // don't match or aren't durable yet; the log on disk must then be reset after pending writes.
    bool installed(const LogPosition& last_included, const Configuration& configuration,
                   bool& log_replaced);
    // Sends a chunk of a snapshot; fills in header and clock. False, and nothing is sent, when the
    // transfer must stop because this node doesn't lead or `to` needs no snapshot.
    bool send_snapshot_chunk(NodeId to, InstallSnapshot chunk);
    // The snapshot for `peer` was not delivered. It is requested again at the next heartbeat if it
    // is still needed.
    void snapshot_failed(NodeId peer);
    // How much of a snapshot from the leader has arrived.
    void snapshot_received(Index last_included_index, std::uint64_t next_offset);
    // Hints from the network: messages to or from `peer` may be lost; a connection was made again.
    void peer_unreachable(NodeId peer);
    void peer_reachable(NodeId peer);
    // Part of something large from `peer` has arrived. `entries`: it is a Raft message, and only a
    // leader's are large. Returns whether there is something to send.
    bool peer_is_sending(NodeId peer, bool entries);
    // `from` says that it leads in `term` with this commit index. Returns whether this node follows
    // it and knows as much; the driver then tells the leader. Neither message changes a term, a log
    // or a promise, so they only keep elections from starting.
    bool on_shared_heartbeat(NodeId from, Term term, Index commit_index);
    void on_shared_heartbeat_reply(NodeId from, Term term);
    // Whether it has a leader, and its log ends with a committed entry of that leader.
    bool is_fully_committed() const {
        return leader_id_ != 0 && commit_index_ == log_.last_index() && log_.last_term() == term();
    }
    // Whether ticks would do more than count silence, for this node's work with `peer`. The driver
    // may leave them out while this is false for the node itself and for all peers that it hears.
    bool needs_ticks_for(NodeId peer) const;
    // How many of the next ticks will only count, unless input comes first. The driver may run them
    // late, but before any input that arrives after their time.
    int postponable_ticks() const;
    // Leaves out the next heartbeat to a silent peer, whose return the driver will notice.
    void skip_heartbeat(NodeId peer);
    // Before ticks begin again: the driver last heard `peer` so many ticks ago.
    void set_silence(NodeId peer, int ticks);
    // Starts an election at the next tick, unless a leader is known. For the founder of a group.
    void campaign_now();

    // Fills `ready` with the work of this turn. With `may_persist` false the disk is busy, and what
    // must be written waits for a later turn.
    void take_ready(bool may_persist, Ready& ready);
    // The committed entries after `index` were not used; the next take_ready() has them again.
    void hand_out_again_after(Index index) { handed_out_commit_ = index; }
    // Whether a tick has left something for take_ready().
    bool has_output() const {
        return !next_.messages.empty() || !next_.reads.empty() || !next_.snapshots_wanted.empty() ||
               log_.has_unsaved() || persisting_hard_state_ != hard_state_;
    }
    // Whether committed entries were left for a later turn.
    bool has_more_committed() const { return handed_out_commit_ < commit_index_; }

    NodeId id() const { return options_.id; }
    Term term() const { return hard_state_.term; }
    RoleName role() const { return static_cast<RoleName>(role_.index()); }
    bool is_leader() const { return role() == RoleName::leader; }
    NodeId leader_id() const { return leader_id_; }  // 0: unknown
    Index commit_index() const { return commit_index_; }
    Index handed_out_commit() const { return handed_out_commit_; }
    const HardState& hard_state() const { return hard_state_; }
    const Log& log() const { return log_; }
    // In force: the newest in the log, committed or not.
    const Configuration& configuration() const { return configurations_.current(); }
    const ConfigurationLog& configurations() const { return configurations_; }
    const Configuration& committed_configuration() const {
        return configurations_.at(commit_index_);
    }
    const CoreOptions& options() const { return options_; }
    const CoreStatistics& statistics() const { return statistics_; }
    std::int64_t clock_ns() const { return clock_ns_; }
    // This node leads and has committed an entry of its term, so that it can serve reads.
    bool leads_with_commit() const;
    // The leader's view of all members, sorted by id; empty on other nodes.
    std::span<const Progress> progress() const;
    bool is_transferring() const;
    // Reads that wait for a round here; pending_reads_max at most.
    std::size_t pending_reads() const;
    // Whether a quorum has promised, beyond this steady time, to vote for no other node. No newer
    // write than the commit index can then have been acknowledged, so a read that arrived before
    // `steady_ns` may be served from the state up to there without a round (§6.4.1).
    bool holds_lease(std::int64_t steady_ns) const;
    // The base is inherited, and this node doesn't know yet at which index the log continues.
    bool may_leap() const { return may_leap_; }
    // The last node that was refused as a leader of another history; 0: none since there was a
    // leader of this one.
    NodeId foreign_leader() const { return foreign_leader_; }
    // Whether this entry is a committed one of this history, as far as the log can tell.
    bool has_committed(const LogPosition& position) const {
        return position.index <= commit_index_ && !contradicts(position);
    }
    // See CoreStart::lost_end.
    const LogEnd& lost_end() const { return lost_end_; }
    bool lacks_lost_entries() const {
        return LogEnd{log_.last_term(), log_.last_index()} < lost_end_;
    }
    // Whether it is an initial member that has taken part in nothing yet.
    bool is_blank() const { return !options_.joined && term() == 0 && log_.last_index() == 0; }
    // Whether it has yet to get its data from a leader.
    bool needs_copy() const {
        const bool has_joined = options_.joined || configuration().voters.empty();
        return (has_joined && log_.last_index() == 0) || lacks_lost_entries();
    }
    bool is_durable() const { return durable_hard_state_ == hard_state_; }

 private:
    struct Follower {};
    struct PreCandidate {
        std::set<NodeId> votes;
    };
    struct Candidate {
        std::set<NodeId> votes;
        bool leadership_transfer = false;
        bool requested = false;  // RequestVote was sent
    };
    // A read that waits for its round.
    struct PendingRead {
        NodeId requester = 0;  // the follower that forwarded it; 0: this node
        ReadId read_id = 0;    // the requester's
        ReadId round = 0;      // 0: not in a round yet
        Index read_index = 0;
    };
    struct Leader {
        std::vector<Progress> progress;
        std::deque<PendingRead> reads;
        ReadId round = 0;
        int heartbeat_elapsed = 0;
        NodeId transfer_target = 0;
        int transfer_elapsed = 0;
        // The target may start its election at any time, and voters then ignore their promises: no
        // lease any more in this term.
        bool timeout_now_sent = false;
        LeaseRounds lease_rounds;
    };
    // A follower's read that was sent to the leader.
    struct ForwardedRead {
        ReadId read_id = 0;
        int age_ticks = 0;
        Index commit_index = 0;  // this node's, when it asked
    };
    struct PersistRecord {
        Sequence sequence = 0;
        HardState hard_state;
        Index last_index = 0;  // lowered when the log is truncated
    };

    // core.cc
    Header header_for(NodeId to) const;
    void send(Message message);
    bool accept_header(const Header& header) const;
    bool step_term(const Message& message);
    Leader* leader() { return std::get_if<Leader>(&role_); }
    const Leader* leader() const { return std::get_if<Leader>(&role_); }
    Progress* member(NodeId id);
    const Progress* member(NodeId id) const;
    std::uint64_t quorum_of(std::uint64_t Progress::* figure) const;

    // core_election.cc
    void forget_leader();
    void become_follower(Term term, NodeId leader);
    void become_pre_candidate();
    void become_candidate(bool leadership_transfer);
    void become_leader();
    void reset_election_timer();
    void campaign_soon();
    bool hears_leader() const;
    bool must_not_vote() const;
    void tick_election();
    void tick_leader();
    bool needs_heartbeat(const Progress& progress) const;
    void request_votes(Term term, bool pre_vote, bool leadership_transfer);
    bool wins_with(std::set<NodeId>& votes, NodeId voter) const;
    void count_own_vote();
    void on(const RequestVote& message);
    void on(const RequestVoteReply& message);
    void on(const TimeoutNow& message);
    void maybe_send_timeout_now();

    // core_replication.cc
    void append_as_leader(EntryKind kind, Payload payload);
    void send_appends(Leader& leader);
    bool send_append(Leader& leader, Progress& progress, bool even_if_empty);
    std::vector<Entry> entries_for(const Progress& progress) const;
    void send_entries(const Leader& leader, Progress& progress, const LogPosition& previous,
                      std::vector<Entry> entries);
    void maybe_commit();
    void commit_to(Index index);
    bool accept_leader(NodeId from);
    void reject_append(const AppendEntries& message);
    bool valid_entries(const AppendEntries& message) const;
    bool append_from_leader(AppendEntries& message);
    void truncate_from(Index index);
    AppendEntriesReply reply_to(NodeId leader) const;
    void acknowledge(NodeId leader);
    void on(AppendEntries& message);
    void on(const AppendEntriesReply& message);
    void on_append_rejected(Progress& progress, const AppendEntriesReply& message);

    // core_snapshot.cc
    void want_snapshot(Progress& progress);
    void leave_snapshot(Progress& progress);
    bool valid_snapshot(const InstallSnapshot& message) const;
    void on(InstallSnapshot& message);
    void on(const InstallSnapshotReply& message);

    // core_configuration.cc
    void note_configuration(const Entry& entry);
    bool is_trusted_voter(const Configuration& configuration) const;
    bool is_of_member(const Progress& progress, const AppendEntriesReply& message) const;
    bool may_campaign() const;
    void append_configuration(const Configuration& next);
    bool hears(NodeId id, const Configuration& next) const;
    bool hears_quorum_of(const Configuration& next) const;
    void match_progress_to_configuration(Leader& leader);
    void finish_configuration_change();
    void step_down_for_removal();
    void tick_learners(Leader& leader);

    // core_history.cc
    bool accept_history(const Message& message);
    bool contradicts(const LogPosition& position) const;
    bool contradicts(const AppendEntries& message) const;
    void refuse_leader(NodeId from);
    void follow_leap(const AppendEntries& message);
    void leap_to(Index index);

    // core_read.cc
    void begin_round(Leader& leader);
    void start_read_round(Leader& leader);
    void confirm_reads(Leader& leader);
    void fail_forwarded_reads();
    void tick_forwarded_reads();
    void finish_read(const PendingRead& read, bool ok);
    void on(const ReadIndexRequest& message);
    void on(const ReadIndexReply& message);

    CoreOptions options_;
    HardState hard_state_;
    HardState durable_hard_state_;
    HardState persisting_hard_state_;  // newest handed to the disk
    Log log_;
    ConfigurationLog configurations_;
    Index commit_index_ = 0;
    Index handed_out_commit_ = 0;
    std::variant<Follower, PreCandidate, Candidate, Leader> role_;  // order as in RoleName
    NodeId leader_id_ = 0;
    int election_elapsed_ = 0;
    int randomized_timeout_ = 0;
    bool disk_allows_campaign_ = true;
    Random random_;
    std::int64_t clock_ns_ = 0;
    std::int64_t steady_ns_ = 0;
    // How long this node's promise not to vote still binds it, whatever the term.
    int promise_ticks_left_ = 0;

    bool may_leap_ = false;
    LogEnd lost_end_;
    Index unsaved_checkpoint_ = 0;
    Index leap_index_ = 0;
    NodeId foreign_leader_ = 0;
    Term foreign_term_ = 0;  // in which its log contradicted this node's; 0: it didn't

    // Followers: up to where the log matches the leader's, what the leader was last told about
    // that, and the leader's newest round.
    Index verified_index_ = 0;
    Index acknowledged_index_ = 0;
    ReadId leader_read_id_ = 0;
    std::deque<ForwardedRead> forwarded_reads_;

    ReadId next_read_id_ = 0;
    Sequence next_sequence_ = 0;
    std::deque<PersistRecord> persisting_;
    Ready next_;                  // gathers for take_ready()
    std::vector<Message> gated_;  // wait until term and vote are durable
    CoreStatistics statistics_;
};

}  // namespace cairn::raft
