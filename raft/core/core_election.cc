// Core: elections, PreVote, CheckQuorum, leadership transfer (thesis §3.4, §3.10, §6.2, §9.6).

#include <algorithm>
#include <limits>
#include <utility>

#include "raft/core/core.h"
#include "raft/core/invariant.h"

namespace cairn::raft {

void Core::forget_leader() {
    fail_forwarded_reads();
    leader_id_ = 0;
    verified_index_ = 0;
    acknowledged_index_ = 0;
    leader_read_id_ = 0;
}

void Core::become_follower(Term term, NodeId leader) {
    RAFT_ASSERT(term >= hard_state_.term);
    if (const Leader* leading = this->leader()) {
        for (const PendingRead& read : leading->reads) {
            finish_read(read, false);
        }
        next_.snapshots_wanted.clear();
        next_.snapshot_replies.clear();
    }
    if (leader != leader_id_ || term != hard_state_.term) {
        forget_leader();
    }
    if (term != hard_state_.term) {
        hard_state_ = HardState{term, 0};
    }
    role_ = Follower{};
    leader_id_ = leader;
    reset_election_timer();
}

void Core::become_pre_candidate() {
    forget_leader();
    role_ = PreCandidate{};
    reset_election_timer();
    request_votes(hard_state_.term + 1, true, false);
    if (wins_with(std::get<PreCandidate>(role_).votes, options_.id)) {
        become_candidate(false);
    }
}

// Its own vote counts, and the others are asked, once term and vote are durable.
void Core::become_candidate(bool leadership_transfer) {
    RAFT_ASSERT(!is_leader());
    forget_leader();
    hard_state_ = HardState{hard_state_.term + 1, options_.id};
    role_ = Candidate{{}, leadership_transfer, false};
    reset_election_timer();
    ++statistics_.elections_started;
}

void Core::count_own_vote() {
    auto& candidate = std::get<Candidate>(role_);
    if (!is_durable() || candidate.requested) {
        return;
    }
    candidate.requested = true;
    request_votes(hard_state_.term, false, candidate.leadership_transfer);
    if (wins_with(candidate.votes, options_.id)) {
        become_leader();
    }
}

void Core::become_leader() {
    RAFT_ASSERT(std::holds_alternative<Candidate>(role_));
    RAFT_ASSERT(is_durable());
    RAFT_ASSERT(hard_state_.voted_for == options_.id);
    if (may_leap_ && log_.last_index() == log_.base().index && leap_index_ > log_.base().index) {
        leap_to(leap_index_);
    }
    foreign_leader_ = 0;
    Leader leading;
    match_progress_to_configuration(leading);
    role_ = std::move(leading);
    leader_id_ = options_.id;
    // The first check of CheckQuorum comes after two timeouts: replies need time.
    election_elapsed_ = -options_.election_timeout_ticks;
    ++statistics_.leaderships;
    Progress* self = member(options_.id);
    RAFT_ASSERT(self != nullptr);
    self->become(Progress::State::replicate);
    self->acknowledged(log_.stable_index());
    self->heard_disk_id = options_.disk_id;
    // As long as it leads, it has voted for no other node.
    self->promised_until_ns = std::numeric_limits<std::uint64_t>::max();
    append_as_leader(EntryKind::no_op, {});
}

void Core::reset_election_timer() {
    election_elapsed_ = 0;
    const auto timeout = static_cast<std::uint64_t>(options_.election_timeout_ticks);
    randomized_timeout_ = static_cast<int>(random_.between(timeout, 2 * timeout - 1));
}

// Ends an election timeout after the leader's last message, even if no node starts an election, so
// that a group can't lock itself out.
bool Core::hears_leader() const {
    return leader_id_ != 0 && election_elapsed_ < options_.election_timeout_ticks;
}

// Unlike hears_leader(), this survives a change of term: a mere reply from a newer term makes this
// node forget its leader, but that leader still relies on the promise.
bool Core::must_not_vote() const {
    return promise_ticks_left_ > 0;
}

void Core::tick_election() {
    ++election_elapsed_;
    if (election_elapsed_ < randomized_timeout_) {
        return;
    }
    if (may_campaign() && disk_allows_campaign_) {
        become_pre_candidate();
    } else {
        become_follower(hard_state_.term, 0);
    }
}

void Core::tick_leader() {
    Leader& leading = *leader();
    if (++election_elapsed_ >= options_.election_timeout_ticks) {
        election_elapsed_ = 0;
        // Members count with any data directory: the leader of two must stay to add the new one.
        const bool heard = has_quorum(configuration(), [&](NodeId id) {
            const Progress* progress = member(id);
            return id == options_.id || (progress != nullptr &&
                                         progress->silent_ticks < options_.election_timeout_ticks);
        });
        if (!heard) {
            ++statistics_.quorum_losses;
            become_follower(hard_state_.term, 0);
            return;
        }
    }
    for (Progress& progress : leading.progress) {
        progress.silent_ticks =
            std::min(progress.silent_ticks + 1, options_.election_timeout_ticks);
    }
    if (leading.transfer_target != 0 &&
        ++leading.transfer_elapsed >= options_.election_timeout_ticks) {
        leading.transfer_target = 0;  // the transfer failed
    }
    tick_learners(leading);
    if (++leading.heartbeat_elapsed >= options_.heartbeat_ticks) {
        leading.heartbeat_elapsed = 0;
        if (options_.vote_promise_ns != 0) {
            // With every heartbeat, so that the lease is renewed long before it ends.
            begin_round(leading);
            leading.lease_rounds.began(leading.round, steady_ns_);
        }
        for (Progress& progress : leading.progress) {
            if (!std::exchange(progress.skips_heartbeat, false) && needs_heartbeat(progress)) {
                send_append(leading, progress, true);
            }
        }
    }
}

// A member that doesn't accept the shared heartbeat falls silent, and gets the group's own in time.
bool Core::needs_heartbeat(const Progress& progress) const {
    const int silent_ticks_max =
        std::min(2 * options_.heartbeat_ticks, options_.election_timeout_ticks / 2);
    const bool is_covered =
        options_.shares_heartbeat && progress.state == Progress::State::replicate &&
        progress.match_index == log_.last_index() && progress.silent_ticks <= silent_ticks_max &&
        leader()->reads.empty() && leader()->transfer_target == 0;
    return progress.id != options_.id && !is_covered;
}

bool Core::on_shared_heartbeat(NodeId from, Term term, Index commit_index) {
    const bool follows =
        std::holds_alternative<Follower>(role_) && leader_id_ == from && hard_state_.term == term;
    if (follows) {
        election_elapsed_ = 0;
    }
    return follows && commit_index_ >= commit_index;
}

void Core::on_shared_heartbeat_reply(NodeId from, Term term) {
    if (Progress* progress = member(from); progress != nullptr && hard_state_.term == term) {
        progress->silent_ticks = 0;
    }
}

bool Core::needs_ticks_for(NodeId peer) const {
    if (peer == options_.id) {
        return !is_fully_committed() || log_.stable_index() != commit_index_ ||
               has_more_committed() || has_output() || !persisting_.empty() ||
               unsaved_checkpoint_ != 0 || pending_reads() != 0 || is_transferring() ||
               must_not_vote();
    }
    const Progress* const progress = member(peer);
    if (progress == nullptr) {
        return false;
    }
    const Member* const detail = configuration().detail(peer);
    return progress->state != Progress::State::replicate ||
           progress->match_index != commit_index_ ||
           (configuration().is_learner(peer) && detail != nullptr && !detail->stays_learner);
}

int Core::postponable_ticks() const {
    if (!forwarded_reads_.empty() || is_transferring()) {
        return 0;
    }
    const Leader* const leading = leader();
    const int until_action = leading == nullptr
                                 ? randomized_timeout_ - election_elapsed_
                                 : std::min(options_.heartbeat_ticks - leading->heartbeat_elapsed,
                                            options_.election_timeout_ticks - election_elapsed_);
    return std::max(until_action - 1, 0);
}

void Core::skip_heartbeat(NodeId peer) {
    if (Progress* const progress = member(peer)) {
        progress->skips_heartbeat = true;
    }
}

void Core::set_silence(NodeId peer, int ticks) {
    if (Progress* const progress = member(peer)) {
        progress->silent_ticks = std::min(ticks, options_.election_timeout_ticks);
    } else if (peer == leader_id_) {
        election_elapsed_ = ticks;
    }
}

void Core::campaign_now() {
    if (leader_id_ == 0 && !std::holds_alternative<Candidate>(role_)) {
        election_elapsed_ = randomized_timeout_;
    }
}

void Core::set_may_campaign(bool may_campaign) {
    disk_allows_campaign_ = may_campaign;
    if (!may_campaign && std::holds_alternative<PreCandidate>(role_)) {
        become_follower(hard_state_.term, 0);
    }
}

void Core::resign() {
    if (is_leader()) {
        become_follower(hard_state_.term, 0);
    }
}

// Adds a granted vote. Returns whether the votes are a quorum.
bool Core::wins_with(std::set<NodeId>& votes, NodeId voter) const {
    votes.insert(voter);
    return has_quorum(configuration(), [&](NodeId id) { return votes.contains(id); });
}

void Core::request_votes(Term term, bool pre_vote, bool leadership_transfer) {
    for (const NodeId id : configuration().members()) {
        if (id == options_.id || !configuration().is_voter(id)) {
            continue;
        }
        RequestVote request;
        request.header = header_for(id);
        request.header.term = term;
        request.last_log_index = log_.last_index();
        request.last_log_term = log_.last_term();
        request.pre_vote = pre_vote;
        request.leadership_transfer = leadership_transfer;
        if (const Member* detail = configuration().detail(id);
            detail != nullptr && configuration().may_campaign(id)) {
            request.voter_disk_id = detail->disk_id;
        }
        send(request);
    }
}

void Core::on(const RequestVote& message) {
    const NodeId candidate = message.header.from;
    const bool free_to_vote = hard_state_.voted_for == candidate ||
                              (hard_state_.voted_for == 0 && leader_id_ == 0) ||
                              (message.pre_vote && message.header.term > hard_state_.term);
    const bool bound = must_not_vote() && !message.leadership_transfer;
    // The candidate needn't be a voter here, as its log may be ahead of this one (§4.2.2). It
    // counts the vote of the data directory that it names. This node's may have become a voter's
    // with an entry that it doesn't have yet; the vote of another directory isn't its to give.
    const bool named = message.voter_disk_id != 0 && options_.disk_id != 0;
    const bool trusted =
        named ? message.voter_disk_id == options_.disk_id : is_trusted_voter(configuration());
    const bool granted = free_to_vote && !bound && trusted &&
                         LogEnd{message.last_log_term, message.last_log_index} >= lost_end_ &&
                         log_.is_up_to_date(message.last_log_index, message.last_log_term);
    RequestVoteReply reply{header_for(candidate), message.pre_vote, granted};
    if (granted && message.pre_vote) {
        reply.header.term = message.header.term;
    }
    if (granted && !message.pre_vote) {
        hard_state_.voted_for = candidate;
        role_ = Follower{};  // ends a pre-candidacy
        reset_election_timer();
    }
    send(reply);
}

// Refusals need no action: an election that isn't won ends with the election timeout.
void Core::on(const RequestVoteReply& message) {
    if (!message.granted) {
        return;
    }
    const NodeId voter = message.header.from;
    if (auto* asking = std::get_if<PreCandidate>(&role_); asking != nullptr && message.pre_vote) {
        if (message.header.term == hard_state_.term + 1 && wins_with(asking->votes, voter)) {
            become_candidate(false);
        }
        return;
    }
    auto* candidate = std::get_if<Candidate>(&role_);
    if (candidate != nullptr && candidate->requested && !message.pre_vote &&
        wins_with(candidate->votes, voter)) {
        become_leader();
    }
}

bool Core::transfer_leadership(NodeId target) {
    Leader* leading = leader();
    if (leading == nullptr || target == options_.id ||
        !std::ranges::binary_search(configuration().voters, target)) {
        return false;
    }
    leading->transfer_target = target;
    leading->transfer_elapsed = 0;
    maybe_send_timeout_now();
    return true;
}

// The target starts its election only when it has the whole log (§3.10).
void Core::maybe_send_timeout_now() {
    Leader* leading = leader();
    const Progress* target = leading == nullptr ? nullptr : member(leading->transfer_target);
    if (target != nullptr && target->match_index == log_.last_index()) {
        leading->timeout_now_sent = true;
        send(TimeoutNow{header_for(target->id)});
    }
}

void Core::on(const TimeoutNow& message) {
    if (message.header.from == leader_id_ && !is_leader() && disk_allows_campaign_ &&
        may_campaign()) {
        become_candidate(true);
    }
}

}  // namespace cairn::raft
