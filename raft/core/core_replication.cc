// Core: log replication and commitment (paper §5.3, §5.4; thesis §3.5, §3.6, §10.2).

#include <algorithm>

#include "raft/core/core.h"
#include "raft/core/invariant.h"

namespace cairn::raft {

void Core::append_as_leader(EntryKind kind, Payload payload) {
    Entry entry;
    entry.index = log_.last_index() + 1;
    entry.term = hard_state_.term;
    entry.stamp_ns = std::max(clock_ns_, log_.last_stamp_ns());
    entry.kind = kind;
    entry.payload = std::move(payload);
    log_.append(std::move(entry));
}

void Core::send_appends(Leader& leading) {
    for (Progress& progress : leading.progress) {
        if (progress.id == options_.id) {
            continue;
        }
        while (send_append(leading, progress, false)) {
        }
        // A read round or a new commit index doesn't wait for the heartbeat. A member that is
        // behind learns of commits with its next entries.
        const bool round_waits = !leading.reads.empty() && progress.sent_read_id < leading.round;
        const bool commit_waits =
            progress.state == Progress::State::replicate &&
            progress.sent_commit_index < std::min(commit_index_, progress.next_index - 1);
        if (round_waits || commit_waits) {
            send_append(leading, progress, true);
        }
    }
}

// Sends the next entries, or with `even_if_empty` at least a heartbeat. Returns whether entries
// were sent and more may follow.
//
// A heartbeat to a member that is being probed is the next probe, as the last one or its reply may
// be lost. While a member gets a snapshot, heartbeats keep it from starting an election and confirm
// reads; any reply will do, even a rejection.
bool Core::send_append(Leader& leading, Progress& progress, bool even_if_empty) {
    const bool held_back = progress.state == Progress::State::probe
                               ? progress.probe_sent
                               : progress.window_full(options_);
    if (held_back && !even_if_empty) {
        return false;
    }
    const bool is_compacted = progress.next_index < log_.first_index();
    if (progress.state != Progress::State::snapshot && is_compacted &&
        progress.first_needed() < log_.first_stored_index()) {
        want_snapshot(progress);
    }
    if (progress.state == Progress::State::snapshot ||
        (is_compacted && !progress.knows_previous())) {
        if (even_if_empty) {
            send_entries(leading, progress, log_.base(), {});
        }
        return false;
    }
    const bool probing = progress.state == Progress::State::probe;
    std::vector<Entry> entries =
        held_back || is_compacted ? std::vector<Entry>() : entries_for(progress);
    const bool has_entries = !entries.empty();
    // An empty probe is sent once: its reply says where to begin.
    if (!has_entries && !even_if_empty && !probing) {
        return false;
    }
    progress.probe_sent = probing;
    send_entries(leading, progress,
                 is_compacted ? progress.sent_position : log_.position_at(progress.next_index - 1),
                 std::move(entries));
    return has_entries && !probing;
}

std::vector<Entry> Core::entries_for(const Progress& progress) const {
    std::vector<Entry> entries;
    entries.reserve(std::min<std::size_t>(log_.last_index() + 1 - progress.next_index,
                                          options_.append_entries_max));
    std::size_t bytes = 0;
    for (Index index = progress.next_index; index <= log_.last_index(); ++index) {
        const Entry& entry = log_.at(index);
        const bool fits = bytes + entry.payload.size() <= options_.append_bytes_max;
        if (entries.size() >= options_.append_entries_max || (!fits && !entries.empty())) {
            break;
        }
        bytes += entry.payload.size();
        entries.push_back(entry);
    }
    return entries;
}

void Core::send_entries(const Leader& leading, Progress& progress, const LogPosition& previous,
                        std::vector<Entry> entries) {
    progress.sent_read_id = leading.round;
    if (progress.state != Progress::State::snapshot) {
        progress.sent_commit_index = commit_index_;
    }
    if (progress.state == Progress::State::replicate && !entries.empty()) {
        std::size_t bytes = 0;
        for (const Entry& entry : entries) {
            bytes += entry.payload.size();
        }
        const Entry& last = entries.back();
        progress.sent_position = {last.index, last.term, last.stamp_ns};
        progress.next_index = last.index + 1;
        progress.sent(last.index, bytes);
    }
    send(AppendEntries{.header = header_for(progress.id),
                       .prev_log_index = previous.index,
                       .prev_log_term = previous.term,
                       .leader_commit = commit_index_,
                       .read_id = leading.round,
                       .leader_clock_ns = clock_ns_,
                       .entries = std::move(entries),
                       .prev_log_stamp_ns = previous.stamp_ns});
}

// A probe gets no entries from the disk, because the member may be down.
std::optional<EntryRange> Core::wanted_from_disk(const Progress& progress) const {
    const Index first = progress.first_needed();
    if (progress.next_index >= log_.first_index() || first < log_.first_stored_index() ||
        progress.state == Progress::State::snapshot) {
        return std::nullopt;
    }
    const EntryRange stored = log_.stored_term_of(first);
    if (!progress.knows_previous()) {
        return EntryRange{first, first, stored.term};
    }
    if (progress.state == Progress::State::probe || progress.window_full(options_)) {
        return std::nullopt;
    }
    return EntryRange{first, std::min(stored.last, first + options_.append_entries_max - 1),
                      stored.term};
}

void Core::send_from_disk(NodeId to, std::vector<Entry> entries) {
    Progress* const progress = member(to);
    const std::optional<EntryRange> wanted =
        progress == nullptr ? std::nullopt : wanted_from_disk(*progress);
    if (!wanted || entries.empty() || entries.front().index != wanted->first) {
        return;
    }
    Index index = wanted->first;
    for (const Entry& entry : entries) {
        RAFT_ASSERT(entry.index == index && entry.term == wanted->term);
        ++index;
    }
    if (progress->knows_previous()) {
        send_entries(*leader(), *progress, LogPosition{progress->sent_position},
                     std::move(entries));
    } else {
        progress->sent_position = {wanted->first, wanted->term, entries.front().stamp_ns};
    }
}

// Only entries of the current term are committed by counting, and earlier ones with them (§5.4.2).
void Core::maybe_commit() {
    const Index reached = quorum_of(&Progress::match_index);
    if (reached > commit_index_ && log_.matches(reached, hard_state_.term)) {
        commit_to(reached);
        finish_configuration_change();  // may end the leadership or change the members
    }
}

void Core::commit_to(Index index) {
    RAFT_ASSERT(index <= log_.last_index());
    may_leap_ = may_leap_ && index <= commit_index_;
    commit_index_ = std::max(commit_index_, index);
}

// Follows `from` from now on, unless another node leads in this term.
bool Core::accept_leader(NodeId from) {
    if (is_leader() || (leader_id_ != 0 && leader_id_ != from)) {
        ++statistics_.rejected_messages;  // two leaders in one term
        return false;
    }
    if (leader_id_ != from || !std::holds_alternative<Follower>(role_)) {
        become_follower(hard_state_.term, from);
    }
    election_elapsed_ = 0;
    if (options_.vote_promise_ns > 0) {
        promise_ticks_left_ = options_.election_timeout_ticks;
    }
    return true;
}

void Core::on(AppendEntries& message) {
    const NodeId from = message.header.from;
    if (!accept_leader(from)) {
        return;
    }
    follow_leap(message);
    if (contradicts(message)) {
        refuse_leader(from);
        return;
    }
    if (!valid_entries(message)) {
        ++statistics_.rejected_messages;
        return;
    }
    const bool new_round = message.read_id > leader_read_id_;
    leader_read_id_ = std::max(leader_read_id_, message.read_id);
    if (!log_.matches(message.prev_log_index, message.prev_log_term) &&
        (message.prev_log_index > commit_index_ || may_leap_)) {
        reject_append(message);
        return;
    }
    foreign_leader_ = 0;
    const Index covered = message.prev_log_index + message.entries.size();
    const bool empty = message.entries.empty();
    const bool appended = append_from_leader(message);
    // Committed entries match every later leader's log (paper §5.4.3), unless a majority has lost
    // them. Such a leader must not count them as copies of its own.
    verified_index_ =
        std::max({verified_index_, covered, std::min(commit_index_, message.leader_commit)});
    commit_to(std::max(commit_index_, std::min(message.leader_commit, verified_index_)));
    // New entries are acknowledged when they are durable, everything else now.
    if (empty || new_round || !appended) {
        acknowledge(from);
    }
}

void Core::reject_append(const AppendEntries& message) {
    AppendEntriesReply reply = reply_to(message.header.from);
    reply.read_id = leader_read_id_;
    reply.vote_promise_ns = options_.vote_promise_ns;
    reply.rejected = true;
    reply.rejected_prev_log_index = message.prev_log_index;
    if (may_leap_) {  // this node's indexes may mean nothing to the leader: back to its base
        reply.hint_index = message.prev_log_index;
        reply.hint_term = log_.base().term;
    } else {
        reply.hint_index =
            log_.last_index_with_term_at_most(message.prev_log_index, message.prev_log_term);
        reply.hint_term = log_.term_at(reply.hint_index).value_or(0);
    }
    send(reply);
}

// Validates a peer's entries, so that a faulty message can't trigger an assertion.
bool Core::valid_entries(const AppendEntries& message) const {
    if (message.prev_log_term > message.header.term) {
        return false;
    }
    Index index = message.prev_log_index;
    Term term = message.prev_log_term;
    std::int64_t stamp_ns = 0;
    // This node keeps its copies of the entries up to the first difference, so their timestamps
    // count.
    bool keeps_copies = true;
    const auto note_own_stamp = [&] {
        const bool matches = log_.matches(index, term);
        keeps_copies = keeps_copies && (matches || index <= commit_index_);
        if (keeps_copies && matches) {
            stamp_ns = log_.position_at(index).stamp_ns;
        }
    };
    note_own_stamp();
    for (const Entry& entry : message.entries) {
        if (entry.index != index + 1 || entry.term < term || entry.term > message.header.term ||
            entry.term == 0 || entry.stamp_ns < stamp_ns || entry.stamp_ns > stamp_ns_max) {
            return false;
        }
        Configuration configuration;
        if (entry.kind == EntryKind::configuration &&
            !decode_configuration(entry.payload.view(), configuration)) {
            return false;
        }
        index = entry.index;
        term = entry.term;
        stamp_ns = entry.stamp_ns;
        note_own_stamp();
    }
    return true;
}

// Replaces only entries that conflict, so that an old message truncates nothing (paper §5.3).
// Returns whether anything was appended.
bool Core::append_from_leader(AppendEntries& message) {
    bool appended = false;
    for (Entry& entry : message.entries) {
        if (entry.index <= commit_index_ || log_.matches(entry.index, entry.term)) {
            continue;
        }
        if (entry.index <= log_.last_index()) {
            truncate_from(entry.index);
        }
        note_configuration(entry);
        log_.append(std::move(entry));
        appended = true;
    }
    return appended;
}

void Core::truncate_from(Index index) {
    RAFT_ASSERT(index > commit_index_);
    ++statistics_.truncations;
    log_.truncate_from(index);
    configurations_.truncate_from(index);
    verified_index_ = std::min(verified_index_, index - 1);
    acknowledged_index_ = std::min(acknowledged_index_, index - 1);
    // A pending write of the old entries must not make their replacements count as durable.
    for (PersistRecord& record : persisting_) {
        record.last_index = std::min(record.last_index, index - 1);
    }
}

AppendEntriesReply Core::reply_to(NodeId leader) const {
    AppendEntriesReply reply;
    reply.header = header_for(leader);
    reply.disk_id = options_.disk_id;
    reply.joined = options_.joined;
    return reply;
}

// Tells the leader how far the log matches its own and is durable here.
void Core::acknowledge(NodeId leader) {
    AppendEntriesReply reply = reply_to(leader);
    reply.read_id = leader_read_id_;
    reply.vote_promise_ns = options_.vote_promise_ns;
    reply.match_index = std::min(verified_index_, log_.stable_index());
    acknowledged_index_ = reply.match_index;
    send(reply);
}

void Core::on(const AppendEntriesReply& message) {
    Leader* leading = leader();
    Progress* progress = member(message.header.from);
    if (progress == nullptr) {
        return;
    }
    if (message.match_index > log_.last_index() || message.read_id > leading->round) {
        ++statistics_.rejected_messages;
        return;
    }
    progress->silent_ticks = 0;
    progress->is_unreachable = false;
    progress->heard_disk_id = message.disk_id;
    progress->has_joined = message.joined;
    if (!is_of_member(*progress, message)) {
        return;
    }
    // Any reply in this term, even a rejection, confirms that no newer leader exists (thesis §6.4).
    progress->acked_read_id = std::max(progress->acked_read_id, message.read_id);
    progress->promised_until_ns =
        std::max(progress->promised_until_ns,
                 leading->lease_rounds.promised_until_ns(message.read_id, message.vote_promise_ns));
    if (message.rejected) {
        on_append_rejected(*progress, message);
        return;
    }
    const bool is_news = progress->acknowledged(message.match_index);
    if (progress->state == Progress::State::probe) {
        progress->become(Progress::State::replicate);
    } else if (progress->state == Progress::State::snapshot) {
        leave_snapshot(*progress);
    }
    if (is_news) {
        maybe_commit();
        maybe_send_timeout_now();
    }
}

// The follower's log differs at the probed entry: go back by whole terms (paper §5.3, end).
void Core::on_append_rejected(Progress& progress, const AppendEntriesReply& message) {
    if (progress.state == Progress::State::snapshot) {
        return;
    }
    const Index probed = message.rejected_prev_log_index;
    // A member that runs on an old copy of its data would be probed at the match forever. If this
    // is only an old reply, some entries are sent again.
    if (progress.state == Progress::State::probe && probed != 0 && probed == progress.match_index &&
        probed == progress.next_index - 1) {
        ++statistics_.lost_acknowledgements;
        progress.match_index = 0;
    }
    const bool stale =
        probed <= progress.match_index ||
        (progress.state == Progress::State::probe && probed != progress.next_index - 1);
    if (stale || probed > log_.last_index() || message.hint_index > probed) {
        return;
    }
    Index next = std::min(message.hint_index, probed - 1);
    // Entries before the log on disk can't be compared; the next append then requests a snapshot.
    if (next >= log_.base().index) {
        next = log_.last_index_with_term_at_most(next, message.hint_term);
    }
    while (next <= log_.base().index && next >= log_.first_stored_index() &&
           log_.stored_term_of(next).term > message.hint_term) {
        next = log_.stored_term_of(next).first - 1;
    }
    ++next;
    if (progress.state == Progress::State::replicate) {
        progress.become(Progress::State::probe);
    }
    progress.next_index = std::max(progress.match_index + 1, next);
    progress.probe_sent = false;
}

}  // namespace cairn::raft
