#include "raft/core/core.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "raft/core/invariant.h"

namespace cairn::raft {

namespace {

// No cluster counts this far. Larger terms are garbage, and this node's must not overflow.
constexpr Term term_max = std::numeric_limits<Term>::max() / 2;

// Messages kept while term and vote are being written; more are dropped, as by a network. A stalled
// disk must not use unlimited memory.
constexpr std::size_t gated_messages_max = 4096;

}  // namespace

std::string validate(const CoreOptions& options) {
    if (options.id == 0) {
        return "the node id must not be 0";
    }
    if (options.heartbeat_ticks < 1) {
        return "the heartbeat interval must be at least one tick";
    }
    if (options.election_timeout_ticks < 2 * options.heartbeat_ticks) {
        return "the election timeout must be at least two heartbeat intervals";
    }
    if (options.vote_promise_ns < 0 || options.vote_promise_ns > vote_promise_ns_max) {
        return "the vote promise must be 0 to 1 hour";
    }
    if (options.append_entries_max == 0 || options.append_bytes_max == 0 ||
        options.inflight_messages_max == 0 || options.inflight_bytes_max == 0 ||
        options.uncommitted_entries_max == 0 || options.uncommitted_bytes_max == 0 ||
        options.pending_reads_max == 0 || options.committed_entries_max == 0 ||
        options.persist_bytes_max == 0) {
        return "every limit must be at least 1";
    }
    return {};
}

void Ready::clear() {
    messages.clear();
    log_start.reset();
    sequence = 0;
    hard_state.reset();
    checkpoint = 0;
    entries.clear();
    committed.clear();
    reads.clear();
    snapshots_wanted.clear();
    snapshot_chunks.clear();
    snapshot_replies.clear();
}

Core::Core(const CoreOptions& options, CoreStart start)
    : options_(options),
      hard_state_(start.hard_state),
      durable_hard_state_(start.hard_state),
      persisting_hard_state_(start.hard_state),
      log_(start.base, std::move(start.entries), start.stored),
      configurations_(start.base.index, std::move(start.configuration)),
      commit_index_(std::max(start.base.index, start.commit_index)),
      handed_out_commit_(start.base.index),
      random_(options.random_seed),
      may_leap_(start.is_base_inherited && commit_index_ == start.base.index),
      lost_end_(start.lost_end) {
    RAFT_ASSERT(validate(options_).empty());
    RAFT_ASSERT(configuration() == Configuration{} || validate(configuration()).empty());
    for (Index index = log_.first_index(); index <= log_.last_index(); ++index) {
        note_configuration(log_.at(index));
    }
    RAFT_ASSERT(log_.last_term() <= hard_state_.term);
    RAFT_ASSERT(commit_index_ <= log_.last_index());
    clock_ns_ = log_.last_stamp_ns();
    // Read ids must differ after a restart: a late reply to an old read could otherwise be taken
    // for the reply to a new one, with an index that is too old.
    next_read_id_ = random_.next() >> 2U;
    reset_election_timer();
    if (options_.refuse_votes_at_start && hard_state_.term > 0) {
        promise_ticks_left_ = options_.election_timeout_ticks;
    }
    if (options_.hastens_first_election && is_blank()) {
        election_elapsed_ = options_.election_timeout_ticks - options_.heartbeat_ticks;
    }
    if (configuration().voters == std::vector<NodeId>{options_.id} && !configuration().is_joint()) {
        election_elapsed_ = randomized_timeout_;  // the only voter needn't wait for a leader
    }
}

Header Core::header_for(NodeId to) const {
    return Header{options_.group, options_.id, to, hard_state_.term, configuration().founding_id};
}

// Nothing leaves before term and vote are durable, so that a node never forgets a term in which it
// has sent something.
void Core::send(Message message) {
    if (is_durable()) {
        next_.messages.push_back(std::move(message));
    } else if (gated_.size() < gated_messages_max) {
        gated_.push_back(std::move(message));
    }
}

// Unknown senders are accepted (§4.2.2): this node's log may lag behind the configuration that made
// them members.
bool Core::accept_header(const Header& header) const {
    return header.group == options_.group && header.to == options_.id && header.from != 0 &&
           header.from != options_.id && header.term <= term_max;
}

void Core::step(Message message) {
    if (!accept_header(header_of(message)) || !accept_history(message)) {
        ++statistics_.rejected_messages;
        return;
    }
    if (step_term(message)) {
        std::visit([this](auto& accepted) { on(accepted); }, message);
    }
}

// The only place that compares terms (paper §5.1). Returns whether to process the message: it is of
// the current term by now, or asks about a future one.
bool Core::step_term(const Message& message) {
    const Header& header = header_of(message);
    const auto* vote = std::get_if<RequestVote>(&message);
    const auto* vote_reply = std::get_if<RequestVoteReply>(&message);
    if (header.term > hard_state_.term) {
        // While this node hears a leader it ignores candidates (thesis §4.2.3, §6.2), unless the
        // leader itself asked for the election.
        if (vote != nullptr && !vote->leadership_transfer && (hears_leader() || must_not_vote())) {
            return false;
        }
        if (vote != nullptr && vote->pre_vote) {
            return true;
        }
        if (vote_reply != nullptr && vote_reply->pre_vote && vote_reply->granted) {
            return true;  // has the term that the pre-vote was requested for
        }
        const bool from_leader = std::holds_alternative<AppendEntries>(message) ||
                                 std::holds_alternative<InstallSnapshot>(message);
        become_follower(header.term, from_leader ? header.from : 0);
        return true;
    }
    if (header.term == hard_state_.term) {
        return true;
    }
    // An old term: tell the deposed leader or stuck candidate about the current one.
    if (std::holds_alternative<AppendEntries>(message) ||
        std::holds_alternative<InstallSnapshot>(message)) {
        AppendEntriesReply reply = reply_to(header.from);
        reply.rejected = true;
        send(reply);
    } else if (vote != nullptr) {
        send(RequestVoteReply{header_for(header.from), vote->pre_vote, false});
    }
    return false;
}

void Core::tick() {
    promise_ticks_left_ -= must_not_vote() ? 1 : 0;
    if (is_leader()) {
        tick_leader();
    } else {
        tick_election();
    }
    tick_forwarded_reads();
}

void Core::set_clock(std::int64_t clock_ns) {
    clock_ns_ = is_leader() ? std::max(clock_ns_, clock_ns) : clock_ns;
}

void Core::set_steady_time(std::int64_t steady_ns) {
    steady_ns_ = std::max(steady_ns_, steady_ns);
}

std::size_t Core::proposable(std::span<const Payload> payloads) const {
    if (!is_leader()) {
        return 0;
    }
    // Others may commit entries that this node's slow disk doesn't have yet.
    const Index settled = std::min(commit_index_, log_.stable_index());
    const std::size_t pending = log_.last_index() - settled;
    const std::size_t room =
        options_.uncommitted_entries_max - std::min(options_.uncommitted_entries_max, pending);
    std::size_t bytes = log_.bytes_after(settled);
    std::size_t count = 0;
    while (count < std::min(room, payloads.size())) {
        const std::size_t more = payloads[count].size();
        // A payload above the limit is accepted when nothing else waits.
        if (bytes != 0 && bytes + more > options_.uncommitted_bytes_max) {
            break;
        }
        bytes += more;
        ++count;
    }
    return count;
}

ProposeResult Core::propose(std::span<const Payload> payloads) {
    Leader* leading = leader();
    if (leading == nullptr) {
        return {ProposeError::not_leader, 0, 0};
    }
    if (leading->transfer_target != 0) {
        return {ProposeError::transferring, 0, 0};
    }
    if (proposable(payloads) < payloads.size()) {
        return {ProposeError::busy, 0, 0};
    }
    const ProposeResult result{ProposeError::none, log_.last_index() + 1, hard_state_.term};
    for (const Payload& payload : payloads) {
        append_as_leader(EntryKind::command, payload);
    }
    return result;
}

void Core::persisted(Sequence sequence) {
    while (!persisting_.empty() && persisting_.front().sequence <= sequence) {
        const PersistRecord& record = persisting_.front();
        durable_hard_state_ = record.hard_state;
        log_.mark_stable(record.last_index);
        persisting_.pop_front();
    }
    if (is_durable()) {
        std::move(gated_.begin(), gated_.end(), std::back_inserter(next_.messages));
        gated_.clear();
    }
    if (is_leader()) {
        // The leader's disk counts like any other member's (§10.2.1).
        member(options_.id)->acknowledged(log_.stable_index());
        maybe_commit();
    } else if (std::holds_alternative<Candidate>(role_)) {
        count_own_vote();
    } else if (leader_id_ != 0 &&
               std::min(verified_index_, log_.stable_index()) > acknowledged_index_) {
        acknowledge(leader_id_);
    }
}

void Core::take_ready(bool may_persist, Ready& ready) {
    if (Leader* leading = leader()) {
        start_read_round(*leading);
        send_appends(*leading);
        confirm_reads(*leading);
    }
    ready.clear();
    std::swap(ready, next_);
    if (may_persist &&
        (log_.has_unsaved() || persisting_hard_state_ != hard_state_ || unsaved_checkpoint_ != 0)) {
        ready.sequence = ++next_sequence_;
        if (persisting_hard_state_ != hard_state_) {
            ready.hard_state = hard_state_;
            persisting_hard_state_ = hard_state_;
        }
        if (unsaved_checkpoint_ != 0) {
            ready.checkpoint = std::exchange(unsaved_checkpoint_, 0);
            ready.hard_state = hard_state_;
        }
        log_.hand_out(options_.persist_bytes_max, ready.entries);
        persisting_.push_back({ready.sequence, hard_state_, log_.handed_out_index()});
    }
    while (handed_out_commit_ < commit_index_ &&
           ready.committed.size() < options_.committed_entries_max) {
        ready.committed.push_back(log_.at(++handed_out_commit_));
    }
}

void Core::peer_unreachable(NodeId peer) {
    // A leader that was killed closes its connections. One that only lost them reconnects before
    // the others agree to an election. A promise not to vote still applies, because the leader may
    // hold a lease.
    if (peer == leader_id_ && std::holds_alternative<Follower>(role_) && !must_not_vote()) {
        election_elapsed_ = std::max(election_elapsed_, options_.election_timeout_ticks);
        campaign_soon();
    }
    if (Progress* progress = member(peer); progress != nullptr && peer != options_.id) {
        progress->is_unreachable = true;
        if (progress->state == Progress::State::replicate) {
            progress->become(Progress::State::probe);
        }
    }
}

// Pending requests may have been lost with the connection, so this node sends them again.
void Core::peer_reachable(NodeId peer) {
    if (Progress* progress = member(peer)) {
        progress->probe_sent = false;
        progress->sent_read_id = 0;
    } else if (peer == leader_id_) {
        for (const ForwardedRead& read : forwarded_reads_) {
            send(ReadIndexRequest{header_for(peer), read.read_id});
        }
    } else if (!std::holds_alternative<Follower>(role_)) {
        campaign_soon();
    }
}

// The delay is random, because other nodes may decide to campaign at the same moment.
void Core::campaign_soon() {
    const auto soon = static_cast<std::uint64_t>(options_.election_timeout_ticks / 2);
    randomized_timeout_ = std::min(randomized_timeout_,
                                   election_elapsed_ + static_cast<int>(random_.between(1, soon)));
}

// A large entry may take longer than an election timeout to arrive, and later messages wait behind
// it. The sender counts as heard meanwhile, or such an entry would depose every leader. Followers
// repeat their last reply as often as they would answer heartbeats. Only entries prove that the
// sender still leads.
bool Core::peer_is_sending(NodeId peer, bool entries) {
    if (Progress* progress = member(peer)) {
        progress->silent_ticks = 0;
        return false;
    }
    const bool follows = std::holds_alternative<Follower>(role_) && leader_id_ == peer;
    if (!follows || !entries || election_elapsed_ < options_.heartbeat_ticks) {
        return false;
    }
    election_elapsed_ = 0;
    acknowledge(peer);
    return true;
}

bool Core::leads_with_commit() const {
    return is_leader() && log_.matches(commit_index_, hard_state_.term);
}

std::span<const Progress> Core::progress() const {
    const Leader* leading = leader();
    return leading == nullptr ? std::span<const Progress>() : leading->progress;
}

bool Core::is_transferring() const {
    const Leader* leading = leader();
    return leading != nullptr && leading->transfer_target != 0;
}

// Returns null if this node isn't the leader, or `id` isn't a member.
Progress* Core::member(NodeId id) {
    return const_cast<Progress*>(std::as_const(*this).member(id));
}

const Progress* Core::member(NodeId id) const {
    const std::span<const Progress> all = progress();
    const auto found = std::ranges::lower_bound(all, id, {}, &Progress::id);
    return found != all.end() && found->id == id ? &*found : nullptr;
}

// The largest value of this figure that a quorum of the members has reached.
std::uint64_t Core::quorum_of(std::uint64_t Progress::* figure) const {
    return quorum_value(configuration(), [&](NodeId id) {
        const Progress* progress = member(id);
        return progress == nullptr ? 0 : progress->*figure;
    });
}

}  // namespace cairn::raft
