#include "tests/sim/observer.h"

#include <algorithm>

#include "raft/core/quorum.h"

namespace cairn::sim {

raft::Index Observer::index_of(const raft::LogPosition& base) const {
    return reference_.origin_index() != 0 && base.term == 1 ? reference_.origin_index()
                                                            : base.index;
}

raft::Index Observer::commit_of(const raft::Core& core) const {
    const raft::LogPosition& base = core.log().base();
    return core.commit_index() == base.index ? index_of(base) : core.commit_index();
}

void Observer::on_start(raft::NodeId id, const raft::CoreStart& start, const Durable& durable) {
    if (on_entry_) {
        return;
    }
    Watched& one = nodes_[id];
    require(start.hard_state.term >= durable.hard_state.term, "node ", id, " forgot its term");
    require(start.hard_state.term > durable.hard_state.term ||
                start.hard_state.voted_for == durable.hard_state.voted_for ||
                durable.hard_state.voted_for == 0,
            "node ", id, " forgot its vote");
    require(start.base.index >= durable.snapshot_index, "node ", id, " lost its snapshot of ",
            durable.snapshot_index);
    const auto after = configurations_.upper_bound(index_of(start.base));
    require(after == configurations_.begin() || start.configuration == std::prev(after)->second,
            "node ", id, " has a snapshot of ", start.base.index, " with other members than then");
    const raft::Index first = start.base.index + 1;
    const auto at_base = durable.entries.find(start.base.index);
    if (at_base != durable.entries.end() && at_base->second.term != start.base.term) {
        trace_.sometimes("log replaced by a snapshot");
    }
    for (auto entry = durable.entries.upper_bound(start.base.index); entry != durable.entries.end();
         ++entry) {
        const auto& [index, place] = *entry;
        // What a batch that was not reported replaced is gone rightly: then the term is newer.
        const bool there = index - first < start.entries.size();
        // So it is when a snapshot was installed that the log doesn't match.
        const bool replaced =
            (!start.entries.empty() && start.entries.back().term > place.term) ||
            (at_base != durable.entries.end() && at_base->second.term != start.base.term);
        // And when the node has followed the leap of a later leader.
        const bool leapt = start.is_base_inherited && durable.entries.begin()->first != first &&
                           start.hard_state.term > place.term;
        require(replaced || leapt ||
                    (there && start.entries[index - first].term == place.term &&
                     digest_of(start.entries[index - first]) == place.digest),
                "node ", id, " lost its durable entry ", index);
    }
    one.running = true;
    one.durable = &durable;
    one.term = start.hard_state.term;
    one.commit = index_of(start.base);
    one.applied = index_of(start.base);
    one.newly_applied.clear();
    one.is_restored = start.base.index > 0;
    one.leading = false;
    one.last_index = start.base.index;
    one.truncations = 0;
    one.configuration_version = 0;
}

void Observer::on_disk_lost(raft::NodeId id, const Durable& durable) {
    nodes_[id].lost.push_back(durable);
    nodes_[id].durable = nullptr;
    nodes_[id].promised_until_ns = 0;  // nobody counts the votes of another disk
}

void Observer::on_step(raft::NodeId id, const server::Replica& replica, std::int64_t steady_ns) {
    if (on_entry_) {
        return;
    }
    Watched& one = nodes_.at(id);
    const raft::Core& core = replica.node().core();
    require(core.term() >= one.term, "the term of node ", id, " went back");
    require(commit_of(core) >= one.commit, "the commit index of node ", id, " went back");
    require(core.commit_index() <= core.log().last_index(), "node ", id,
            " committed beyond its log");
    if (core.is_leader() != one.leading || core.term() != one.term) {
        trace_.note(id, core.is_leader() ? "leads" : "follows", core.term(), core.leader_id());
    }
    check_log(one, core);
    check_leadership(one, core);
    require(core.term() >= newest_term() || !core.holds_lease(steady_ns), "node ", id,
            " holds a lease in term ", core.term(), ", and somebody leads in term ", newest_term());
    check_commit(one, core);
    check_applied(one, replica);
    check_bounds(replica);
    one.term = core.term();
    one.leading = core.is_leader();
    one.commit = commit_of(core);
    if (one.configuration_version != core.configurations().version()) {
        one.configuration_version = core.configurations().version();
        one.configuration = core.configuration();
    }
}

void Observer::check_leadership(Watched& one, const raft::Core& core) {
    if (!core.is_leader()) {
        if (one.leading) {
            trace_.sometimes("leader stepped down");
        }
        return;
    }
    if (one.leading && one.term == core.term()) {
        return;
    }
    const auto [known, fresh] = leaders_.emplace(core.term(), core.id());
    require(known->second == core.id() && fresh, "two leaders in term ", core.term(), ": ",
            known->second, " and ", core.id());
    require(one.durable->hard_state.term == core.term() &&
                one.durable->hard_state.voted_for == core.id(),
            "node ", core.id(), " leads before its own vote is durable");
    trace_.sometimes("leader elected");
    for (raft::Index index = std::max(index_of(core.log().base()), reference_.first_index());
         index <= reference_.last_index(); ++index) {
        // One that stood still may find only now that it had won, while later leaders have gone on.
        const bool later = reference_.at(index).seen_term >= core.term();
        require(later || core.log().matches(index, reference_.at(index).term), "leader ", core.id(),
                " of term ", core.term(), " lacks committed entry ", index);
    }
}

// Two entries with the same index and term are the same, and so is what is before them.
void Observer::check_log(Watched& one, const raft::Core& core) {
    const raft::Log& log = core.log();
    raft::Index from = one.last_index + 1;
    if (core.statistics().truncations != one.truncations || log.last_index() < one.last_index) {
        trace_.sometimes("log truncated");
        from = 1;
    }
    for (raft::Index index = std::max(from, log.first_index()); index <= log.last_index();
         ++index) {
        const raft::Entry& entry = log.at(index);
        const Appended appended{digest_of(entry), log.term_at(index - 1).value_or(0),
                                queue_.now_ns()};
        const auto [known, fresh] = appended_.emplace(std::pair(index, entry.term), appended);
        require(fresh || (known->second.digest == appended.digest &&
                          known->second.previous_term == appended.previous_term),
                "node ", core.id(), ": another entry ", index, " of term ", entry.term,
                " than elsewhere");
    }
    one.last_index = log.last_index();
    one.truncations = core.statistics().truncations;
}

bool Observer::durable_on_quorum(const raft::Entry& entry,
                                 const raft::Configuration& configuration) {
    return raft::has_quorum(configuration, [&](raft::NodeId id) {
        const Watched& one = nodes_[id];
        const bool lost = std::any_of(
            one.lost.begin(), one.lost.end(),
            [&](const Durable& durable) { return durable.has(entry.index, entry.term); });
        const bool has =
            lost || (one.durable != nullptr && one.durable->has(entry.index, entry.term));
        return has;
    });
}

void Observer::check_commit(Watched& one, const raft::Core& core) {
    const raft::Log& log = core.log();
    if (index_of(log.base()) > one.commit) {
        require(index_of(log.base()) <= reference_.last_index(), "node ", core.id(),
                " has a snapshot of what nobody committed");
        trace_.sometimes("snapshot installed");
        one.is_restored = true;
    }
    for (raft::Index index = std::max(one.commit, log.base().index) + 1;
         index <= core.commit_index(); ++index) {
        const raft::Entry& entry = log.at(index);
        if (index <= reference_.last_index()) {
            require(digest_of(entry) == reference_.at(index).digest, "node ", core.id(),
                    " committed another entry ", index);
            continue;
        }
        // A change of the configuration may follow in the very step that committed.
        require(durable_on_quorum(entry, core.configuration()) ||
                    durable_on_quorum(entry, core.committed_configuration()) ||
                    durable_on_quorum(entry, one.configuration),
                "node ", core.id(), " committed ", index, " before a quorum has it durable");
        reference_.append(entry, appended_.at({index, entry.term}).seen_ns, queue_.now_ns(),
                          core.term());
        if (entry.kind == raft::EntryKind::configuration) {
            require(raft::decode_configuration(entry.payload.view(), configurations_[index]),
                    "a configuration at ", index, " that nobody can read");
            trace_.sometimes("configuration committed");
        }
    }
    if (core.is_leader() && one.leading && commit_of(core) > one.commit) {
        require(log.term_at(core.commit_index()) == core.term(), "leader ", core.id(),
                " committed an entry of an earlier term by counting");
    }
}

void Observer::check_applied(Watched& one, const server::Replica& replica) {
    const server::StoreState& state = replica.state();
    const raft::Index applied = state.summary().applied_index();
    require(applied >= one.applied, "node ", replica.node().core().id(), " applied backwards");
    require(applied <= reference_.last_index(), "node ", replica.node().core().id(),
            " applied what isn't committed");
    one.applied = applied;
    if (state.is_lent()) {
        trace_.sometimes("state lent");
    }
    if (state.is_discarded()) {
        require(!replica.leads(), "node ", replica.node().core().id(), " leads without a state");
        trace_.sometimes("state dropped");
    }
    if (state.excess_bytes() > 0) {
        trace_.sometimes("snapshot kept values beyond the limit");
    }
    for (const Applied& entry : one.newly_applied) {
        require(entry.index <= applied, "node ", replica.node().core().id(), " applied ",
                entry.index, " and says ", applied);
        require(entry.outcome == reference_.at(entry.index).outcome, "node ",
                replica.node().core().id(), " did something else at ", entry.index);
        require(!entry.state || *entry.state == reference_.digest_at(entry.index), "node ",
                replica.node().core().id(), " has another state at ", entry.index);
        require(!entry.state || entry.usage == reference_.usage_at("", entry.index), "node ",
                replica.node().core().id(), " counts another usage at ", entry.index);
        if (one.is_restored && reference_.at(entry.index).forgot_versions) {
            trace_.sometimes("restored node forgot versions");
        }
    }
    one.newly_applied.clear();
}

// What is committed is known only after the step.
void Observer::on_applied(raft::NodeId id, const raft::Entry& entry, const fsm::Output& output,
                          std::span<const fsm::Event> events, const fsm::StateMachine& machine) {
    if (on_entry_) {
        on_entry_(id, entry);
        return;
    }
    Applied applied{entry.index, digest_of(output, events), {}, machine.values().usage()};
    if (Reference::is_digest_due(entry.index)) {
        applied.state = machine.digest();
        trace_.sometimes("digest compared");
    }
    nodes_.at(id).newly_applied.push_back(applied);
}

void Observer::check_same_state(raft::NodeId id, const server::Replica& replica) {
    const fsm::StateMachine& machine = *replica.state().data();
    require(machine.applied_index() == reference_.last_index(), "node ", id, " applied ",
            machine.applied_index(), " of ", reference_.last_index());
    require(machine.digest() == reference_.machine().digest(), "node ", id,
            " ends with another state");
}

// A message may only say what its sender will still know after a crash.
void Observer::on_send(raft::NodeId id, const raft::Core& core, const raft::Message& message) {
    if (on_entry_) {
        return;
    }
    check_promise(id, message);
    if (const auto* const chunk = std::get_if<raft::InstallSnapshot>(&message)) {
        raft::Index& sent = nodes_[chunk->header.to].sent_snapshot;
        sent = std::max(sent, chunk->last_included.index);
        last_chunk_ns_ = queue_.now_ns();
    }
    const auto found = nodes_.find(id);
    if (found == nodes_.end() || found->second.durable == nullptr) {
        return;
    }
    const Durable& durable = *found->second.durable;
    const raft::Header& header = raft::header_of(message);
    const auto* vote = std::get_if<raft::RequestVote>(&message);
    const auto* vote_reply = std::get_if<raft::RequestVoteReply>(&message);
    const auto* append_reply = std::get_if<raft::AppendEntriesReply>(&message);
    if ((vote != nullptr && vote->pre_vote) || (vote_reply != nullptr && vote_reply->pre_vote)) {
        return;
    }
    require(header.term <= durable.hard_state.term, "node ", id, " spoke in term ", header.term,
            " before that was durable");
    const bool later_term = durable.hard_state.term > header.term;
    require(vote == nullptr || later_term || durable.hard_state.voted_for == id, "node ", id,
            " asked for votes before its own was durable");
    require(vote_reply == nullptr || !vote_reply->granted || later_term ||
                durable.hard_state.voted_for == header.to,
            "node ", id, " gave a vote that isn't durable");
    if (append_reply != nullptr && !append_reply->rejected && header.term == core.term()) {
        const raft::Index match = append_reply->match_index;
        const std::optional<raft::Term> term = core.log().term_at(match);
        require(
            match == 0 || match <= core.log().base().index || (term && durable.has(match, *term)),
            "node ", id, " vouched for ", match, ", which isn't durable");
    }
}

// Everything that waits has a bound (WriteQueueLimits, ReadLimits, HistoryOptions, CoreOptions).
void Observer::check_bounds(const server::Replica& replica) {
    const raft::Core& core = replica.node().core();
    const server::WriteQueue& writes = replica.writes();
    // One of the replica's own comes beside, and one that is larger goes alone.
    require(writes.forwarded() <= swarm_.writes_forwarded_max, "too many writes were passed on");
    const std::size_t extra_max = std::max<std::size_t>(
        writes.limits().extra_bytes_max() / server::WriteQueueLimits::held_overhead_bytes, 1);
    require(writes.queued() <= swarm_.writes_held_max + extra_max + swarm_.writes_forwarded_max + 1,
            "too many writes wait");
    const std::size_t reply_bytes = writes.reply_bytes();
    const std::size_t command_bytes = writes.held_bytes();
    require(command_bytes <= std::max(swarm_.writes_held_bytes_max, swarm_.command_bytes_max()),
            "the writes that wait are too large: ", command_bytes, " bytes");
    // Beyond the limit, each client can have the reply to an accepted write and a few refusals.
    const auto clients = static_cast<std::size_t>(swarm_.clients) + 1;
    require(
        reply_bytes <= swarm_.writes_held_bytes_max + clients * (swarm_.result_bytes_max() + 64),
        "the replies that wait are too large: ", reply_bytes, " bytes");
    require(replica.reads().waiting() <= swarm_.reads_waiting_max, "too many reads wait");
    require(core.pending_reads() <= swarm_.pending_reads_max, "too many rounds of reads wait");
    require(replica.sizes().events <= swarm_.history_events_max &&
                replica.sizes().event_bytes <= swarm_.history_bytes_max,
            "the history is too large");
    for (const raft::Progress& progress : core.progress()) {
        require(progress.inflight_messages() <= swarm_.inflight_messages_max &&
                    progress.inflight_bytes() <=
                        raft::CoreOptions{}.inflight_bytes_max + swarm_.append_bytes_max,
                "too much is on its way to node ", progress.id);
    }
    if (!core.is_leader()) {
        return;
    }
    // What it took on itself: what others left it may have been committed where it doesn't know.
    std::size_t entries = 0;
    std::size_t bytes = 0;
    for (raft::Index index = core.log().last_index(); index > core.commit_index(); --index) {
        const raft::Entry& entry = core.log().at(index);
        if (entry.term != core.term() || entry.kind != raft::EntryKind::command) {
            break;
        }
        ++entries;
        bytes += entry.payload.size();
    }
    require(entries <= swarm_.uncommitted_entries_max &&
                bytes <= std::max(swarm_.uncommitted_bytes_max, swarm_.command_bytes_max()),
            "leader ", core.id(), " took on too much: ", entries, " entries, ", bytes, " bytes");
}

// A lease lasts from when a round began, nine tenths of what those who answer it promise. So long
// none of them votes for another, unless the leader itself wished so.
void Observer::check_promise(raft::NodeId id, const raft::Message& message) {
    const std::int64_t now_ns = queue_.now_ns();
    const raft::Header& header = raft::header_of(message);
    Watched& one = nodes_[id];
    if (const auto* append = std::get_if<raft::AppendEntries>(&message)) {
        rounds_.emplace(std::pair(header.term, append->read_id), now_ns);
    } else if (const auto* reply = std::get_if<raft::AppendEntriesReply>(&message)) {
        const auto began = rounds_.find({header.term, reply->read_id});
        if (reply->vote_promise_ns == 0 || began == rounds_.end()) {
            return;
        }
        const std::int64_t until_ns = began->second + reply->vote_promise_ns / 10 * 9;
        if (until_ns > one.promised_until_ns) {
            one.promised_until_ns = until_ns;
            one.promised_to = header.to;
        }
    } else if (const auto* vote = std::get_if<raft::RequestVote>(&message)) {
        if (vote->leadership_transfer) {
            transfers_.emplace(header.term, id);
        }
    } else if (const auto* vote_reply = std::get_if<raft::RequestVoteReply>(&message)) {
        if (vote_reply->pre_vote || !vote_reply->granted) {
            return;
        }
        require(header.to == one.promised_to || now_ns >= one.promised_until_ns ||
                    transfers_.contains({header.term, header.to}),
                "node ", id, " voted for ", header.to, " though it had promised ", one.promised_to,
                " not to");
    }
}

}  // namespace cairn::sim
