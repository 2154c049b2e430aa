// Core: one group, one history. The thesis assumes that no disk forgets; this is for when one does.
//
// If a majority loses its data or gets an old copy of it back, it elects a leader and gives out
// indexes and terms again. A node that still has the first history must not mix the two. It knows a
// group that began anew by the founding id in the configuration, and a group that went back by an
// entry that contradicts its own: two entries with one index and term differ in their timestamps.
//
// A group that inherits its state, from a backup for example, must not use the indexes of the
// earlier group, nor those of another heir. Its members can't choose the first index on their own,
// so the first leader does: it moves its base up to its leap index. That is as tentative as the
// entries after it. A node takes the base of whichever leader it follows until an entry is
// committed; from then on every leader has that entry, and so its base.

#include "raft/core/core.h"

namespace cairn::raft {

// Every leader has the committed founding id, and no candidate without it can win. Replies need no
// check: a member that lags may lack the id, and a node with another one ignores the requests.
bool Core::accept_history(const Message& message) {
    const Header& header = header_of(message);
    if (header.from == foreign_leader_ && header.term == foreign_term_ && foreign_term_ != 0) {
        return false;
    }
    const std::uint64_t founding_id = committed_configuration().founding_id;
    if (founding_id == 0 || header.founding_id == founding_id) {
        return true;
    }
    const bool is_from_leader = std::holds_alternative<AppendEntries>(message) ||
                                std::holds_alternative<InstallSnapshot>(message);
    if (is_from_leader && header.founding_id != 0 && leader_id_ == 0) {
        foreign_leader_ = header.from;
        foreign_term_ = 0;
    }
    return !is_from_leader && !std::holds_alternative<RequestVote>(message) &&
           !std::holds_alternative<TimeoutNow>(message);
}

// Whether no leader of this history can have an entry at `position`. Terms and timestamps never
// decrease along a log, and every leader has the committed entries (paper §5.4.3).
bool Core::contradicts(const LogPosition& position) const {
    const bool has_stamp = position.stamp_ns != 0;
    if (position.index < log_.base().index) {
        return position.term > log_.base().term || position.stamp_ns > log_.base().stamp_ns;
    }
    if (log_.matches(position.index, position.term)) {
        return has_stamp && position.stamp_ns != log_.position_at(position.index).stamp_ns;
    }
    const LogPosition committed = log_.position_at(commit_index_);
    return position.index <= committed.index || position.term < committed.term ||
           (has_stamp && position.stamp_ns < committed.stamp_ns);
}

bool Core::contradicts(const AppendEntries& message) const {
    if (may_leap_ && !log_.matches(message.prev_log_index, message.prev_log_term)) {
        return false;  // the logs may have different bases
    }
    if (contradicts(LogPosition{message.prev_log_index, message.prev_log_term,
                                message.prev_log_stamp_ns})) {
        return true;
    }
    for (const Entry& entry : message.entries) {
        if (entry.index > log_.last_index()) {
            break;
        }
        if (contradicts(LogPosition{entry.index, entry.term, entry.stamp_ns})) {
            return true;
        }
    }
    return false;
}

// For the rest of its term: its heartbeats may match where the histories still agree.
void Core::refuse_leader(NodeId from) {
    ++statistics_.rejected_messages;
    foreign_leader_ = from;
    foreign_term_ = hard_state_.term;
    become_follower(hard_state_.term, 0);
}

// No entry of the group has the term of an inherited base, so this is the leader's base.
void Core::follow_leap(const AppendEntries& message) {
    const Index index = message.prev_log_index;
    if (may_leap_ && message.prev_log_term == log_.base().term && index != log_.base().index &&
        index >= configuration().inherited_index && index <= index_max) {
        leap_to(index);
    }
}

// The entries after the old base are another leader's, and can't have been committed.
void Core::leap_to(Index index) {
    const Configuration inherited = configurations_.at(log_.base().index);
    log_.reset({index, log_.base().term, log_.base().stamp_ns});
    configurations_.reset(index, inherited, false);
    commit_index_ = index;
    handed_out_commit_ = index;
    verified_index_ = 0;
    acknowledged_index_ = 0;
    for (PersistRecord& record : persisting_) {
        record.last_index = 0;
    }
    next_.log_start = index + 1;
}

}  // namespace cairn::raft
