#include "raft/core/node.h"

#include <algorithm>

#include "raft/core/invariant.h"

namespace cairn::raft {

namespace {

ClockReading* voter_clock_in(Message& message) {
    if (auto* const request = std::get_if<RequestVote>(&message)) {
        return &request->clock;
    }
    auto* const reply = std::get_if<RequestVoteReply>(&message);
    return reply == nullptr ? nullptr : &reply->clock;
}

}  // namespace

Node::Node(Core core, Storage& storage, Transport& transport, NodeHandler& handler,
           std::int64_t steady_ns)
    : core_(std::move(core)),
      storage_(storage),
      transport_(transport),
      handler_(handler),
      clock_(last_entry(), steady_ns),
      steady_ns_(steady_ns) {}

void Node::on_message(Message message, std::int64_t steady_ns) {
    const Header header = header_of(message);
    std::int64_t leader_clock_ns = 0;
    if (const auto* append = std::get_if<AppendEntries>(&message)) {
        leader_clock_ns = append->leader_clock_ns;
        if (!append->entries.empty()) {
            leader_clock_ns = std::max(leader_clock_ns, append->entries.back().stamp_ns);
        }
    } else if (const auto* chunk = std::get_if<InstallSnapshot>(&message)) {
        leader_clock_ns = chunk->leader_clock_ns;
    }
    note_heard(header.from, steady_ns);
    const LogPosition last = last_entry();
    if (const ClockReading* const reading = voter_clock_in(message);
        reading != nullptr && !core_.is_leader() && core_.configuration().contains(header.from) &&
        header.founding_id == core_.configuration().founding_id) {
        clock_.catch_up(*reading, last, steady_ns);
        clock_senders_.insert(header.from);
    }
    if (const auto* const vote = std::get_if<RequestVoteReply>(&message);
        vote != nullptr && vote->pre_vote && vote->granted && awaits_clocks(steady_ns)) {
        return;  // like a lost message
    }
    const bool is_snapshot = std::holds_alternative<InstallSnapshot>(message);
    update_clock(steady_ns);
    core_.step(std::move(message));
    const bool from_leader = header.group == core_.options().group &&
                             core_.leader_id() == header.from && core_.term() == header.term;
    // The leader's clock must not measure entries that the leader doesn't have.
    const bool has_its_log = last.term == header.term || is_snapshot || last != last_entry();
    if (from_leader && has_its_log && leader_clock_ns > 0 && leader_clock_ns <= stamp_ns_max) {
        clock_.observe(header.term, leader_clock_ns, steady_ns);
        clock_.on_entry(core_.log().last_stamp_ns());
    }
}

void Node::resume_clock(const ClockReading& saved, const Downtime& down, std::int64_t steady_ns) {
    clock_.resume(saved, down, last_entry(), steady_ns);
    awaits_clocks_until_ns_ = INT64_MAX;
}

// Restarted nodes could elect each other before they hear the one voter that has kept counting.
bool Node::awaits_clocks(std::int64_t steady_ns) {
    constexpr std::int64_t wait_ns_max = 1'000'000'000;
    awaits_clocks_until_ns_ = std::min(awaits_clocks_until_ns_, steady_ns + wait_ns_max);
    return clock_.has_gap() && steady_ns < awaits_clocks_until_ns_ &&
           std::ranges::any_of(
               transport_.peers(),
               [this](const PeerStatus& peer) {
                   return (peer.connected || peer.heard) &&
                          core_.configuration().is_voter(peer.id) &&
                          !clock_senders_.contains(peer.id);
               });
}

void Node::update_clock(std::int64_t steady_ns) {
    steady_ns_ = steady_ns;
    if (core_.is_leader()) {
        clock_.observe(core_.term(), clock_.now_ns(steady_ns), steady_ns);
    }
    core_.set_clock(clock_.now_ns(steady_ns));
}

bool Node::on_receiving(NodeId peer, bool entries, std::int64_t steady_ns) {
    note_heard(peer, steady_ns);
    return core_.peer_is_sending(peer, entries);
}

bool Node::on_shared_heartbeat(NodeId from, Term term, Index commit_index, std::int64_t clock_ns,
                               std::int64_t steady_ns) {
    if (!core_.on_shared_heartbeat(from, term, commit_index)) {
        return false;
    }
    note_heard(from, steady_ns);
    if (core_.log().last_term() == term && clock_ns > 0 && clock_ns <= stamp_ns_max) {
        clock_.observe(term, clock_ns, steady_ns);
    }
    return true;
}

void Node::on_shared_heartbeat_reply(NodeId from, Term term, std::int64_t steady_ns) {
    note_heard(from, steady_ns);
    core_.on_shared_heartbeat_reply(from, term);
}

void Node::set_silence(NodeId peer, int ticks, std::int64_t steady_ns) {
    update_clock(steady_ns);  // the group has had no ticks
    core_.set_silence(peer, ticks);
    if (ticks < core_.options().election_timeout_ticks) {
        note_heard(peer, steady_ns);
    }
}

void Node::on_tick(std::int64_t steady_ns) {
    update_clock(steady_ns);
    core_.set_steady_time(steady_ns);
    core_.tick();
}

void Node::on_persisted(Sequence sequence) {
    RAFT_ASSERT(persisting_ != 0);
    persisting_ = 0;
    core_.persisted(sequence);
}

void Node::on_peer_connected(NodeId peer) {
    core_.peer_reachable(peer);
}

void Node::on_peer_disconnected(NodeId peer) {
    core_.peer_unreachable(peer);
}

ProposeResult Node::propose(std::span<const Payload> payloads, std::int64_t steady_ns) {
    update_clock(steady_ns);
    return core_.propose(payloads);
}

ChangeResult Node::change_configuration(const Configuration& next, std::int64_t steady_ns) {
    update_clock(steady_ns);
    return core_.change_configuration(next);
}

void Node::tell_configuration() {
    const ConfigurationLog& configurations = core_.configurations();
    const bool committed = configurations.current_index() <= core_.commit_index();
    if (configurations.version() == seen_configuration_ &&
        committed == seen_configuration_committed_) {
        return;
    }
    seen_configuration_ = configurations.version();
    seen_configuration_committed_ = committed;
    std::erase_if(
        heard_, [this](const auto& heard) { return !core_.configuration().contains(heard.first); });
    handler_.on_configuration_changed();
}

bool Node::process(bool may_apply) {
    core_.take_ready(persisting_ == 0, ready_);
    if (ready_.log_start) {
        storage_.reset_log(core_.options().group, *ready_.log_start);
    }
    if (ready_.sequence != 0) {
        persisting_ = ready_.sequence;
        storage_.submit({core_.options().group, ready_.sequence, ready_.hard_state,
                         std::move(ready_.entries), ready_.checkpoint});
        ready_.entries = {};
    }
    for (Message& message : ready_.messages) {
        if (ClockReading* const reading = voter_clock_in(message)) {
            *reading = clock_.best_reading(steady_ns_);
        }
        transport_.send(message);
    }
    transport_.flush();
    for (const Entry& entry : ready_.committed) {
        may_apply = may_apply && handler_.is_ready_for(entry);
        if (!may_apply || !handler_.on_committed(entry)) {
            core_.hand_out_again_after(may_apply ? entry.index : entry.index - 1);
            break;
        }
    }
    for (const ReadState& read : ready_.reads) {
        handler_.on_read(read);
    }
    for (const NodeId peer : ready_.snapshots_wanted) {
        handler_.on_snapshot_wanted(peer);
    }
    for (const InstallSnapshot& chunk : ready_.snapshot_chunks) {
        handler_.on_snapshot_chunk(chunk);
    }
    for (const InstallSnapshotReply& reply : ready_.snapshot_replies) {
        handler_.on_snapshot_reply(reply);
    }
    tell_configuration();
    if (seen_term_ != core_.term() || seen_leader_ != core_.leader_id() ||
        seen_role_ != core_.role()) {
        seen_term_ = core_.term();
        seen_leader_ = core_.leader_id();
        seen_role_ = core_.role();
        handler_.on_leadership_changed();
    }
    return may_apply && core_.has_more_committed();
}

std::int64_t Node::last_heard_ns(NodeId peer) const {
    const auto heard = heard_.find(peer);
    return heard == heard_.end() ? 0 : heard->second;
}

void Node::note_heard(NodeId peer, std::int64_t steady_ns) {
    if (core_.configuration().contains(peer)) {
        heard_[peer] = steady_ns;
    }
}

}  // namespace cairn::raft
