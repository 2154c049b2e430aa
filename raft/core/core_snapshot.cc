// Core: log compaction and InstallSnapshot (paper §7, thesis chapter 5). The driver stores
// snapshots and reads their chunks.

#include <algorithm>

#include "raft/core/core.h"
#include "raft/core/invariant.h"

namespace cairn::raft {

void Core::checkpoint(Index index) {
    RAFT_ASSERT(index <= commit_index_ && index <= log_.stable_index());
    unsaved_checkpoint_ = index;
}

Index Core::compact(Index index, Index first_stored) {
    // Drops only applied and durable entries.
    const Index last = std::min({index, handed_out_commit_, log_.stable_index()});
    if (last > log_.base().index) {
        configurations_.compact(last);
    }
    log_.compact(last, first_stored);
    return log_.first_stored_index();
}

bool Core::installed(const LogPosition& last_included, const Configuration& configuration,
                     bool& log_replaced) {
    log_replaced = false;
    if (last_included.index <= commit_index_ || is_leader()) {
        return false;
    }
    RAFT_ASSERT(last_included.term <= hard_state_.term);
    if (log_.matches(last_included.index, last_included.term) &&
        last_included.index <= log_.stable_index()) {
        // Later entries stay, as they may have been acknowledged.
        log_.compact(last_included.index);
        configurations_.reset(last_included.index, configuration, true);
    } else {
        log_replaced = true;
        log_.reset(last_included);
        configurations_.reset(last_included.index, configuration, false);
        verified_index_ = 0;  // may have been beyond what is left
        for (PersistRecord& record : persisting_) {
            record.last_index = std::min(record.last_index, last_included.index);
        }
    }
    may_leap_ = last_included.index == configuration.inherited_index;
    commit_index_ = last_included.index;
    handed_out_commit_ = last_included.index;
    verified_index_ = std::max(verified_index_, last_included.index);
    // Votes for the old log must not elect a leader with the new one.
    if (!std::holds_alternative<Follower>(role_)) {
        become_follower(hard_state_.term, leader_id_);
    }
    if (leader_id_ != 0) {
        acknowledge(leader_id_);
    }
    return true;
}

void Core::want_snapshot(Progress& progress) {
    progress.become(Progress::State::snapshot);
    std::vector<NodeId>& wanted = next_.snapshots_wanted;
    if (std::ranges::find(wanted, progress.id) == wanted.end()) {
        wanted.push_back(progress.id);
    }
}

bool Core::send_snapshot_chunk(NodeId to, InstallSnapshot chunk) {
    Progress* progress = member(to);
    if (progress == nullptr || progress->state != Progress::State::snapshot) {
        return false;
    }
    progress->snapshot_index = chunk.last_included.index;
    progress->sent_position = chunk.last_included;
    chunk.header = header_for(to);
    chunk.leader_clock_ns = clock_ns_;
    send(std::move(chunk));
    return true;
}

void Core::snapshot_failed(NodeId peer) {
    Progress* progress = member(peer);
    if (progress != nullptr && progress->state == Progress::State::snapshot) {
        progress->become(Progress::State::probe);
        progress->probe_sent = true;  // retry at the next heartbeat, not at once
    }
}

// The member has acknowledged something.
void Core::leave_snapshot(Progress& progress) {
    if (progress.match_index >= log_.base().index) {
        progress.become(Progress::State::replicate);
    } else if (progress.snapshot_index != 0 && progress.match_index >= progress.snapshot_index) {
        // It has the snapshot, but the log in memory begins later by now.
        progress.become(Progress::State::probe);
    }
}

void Core::snapshot_received(Index last_included_index, std::uint64_t next_offset) {
    if (leader_id_ != 0 && !is_leader()) {
        send(InstallSnapshotReply{header_for(leader_id_), last_included_index, next_offset});
    }
}

// Checks in a peer's chunk what installed() and the driver rely on.
bool Core::valid_snapshot(const InstallSnapshot& message) const {
    const LogPosition& last = message.last_included;
    const bool whole = message.offset <= message.content_bytes &&
                       message.data.size() <= message.content_bytes - message.offset;
    return whole && validate(message.configuration).empty() && last.index != 0 &&
           last.index <= index_max && last.term != 0 && last.term <= message.header.term &&
           last.stamp_ns <= stamp_ns_max &&
           (last.index <= commit_index_ ||
            last.stamp_ns >= log_.position_at(commit_index_).stamp_ns);
}

void Core::on(InstallSnapshot& message) {
    if (!accept_leader(message.header.from)) {
        return;
    }
    if (!valid_snapshot(message)) {
        ++statistics_.rejected_messages;
        return;
    }
    if (may_leap_ && message.last_included.index <= commit_index_) {
        if (message.last_included.term <= log_.base().term) {
            return;  // the inherited state; the next append brings the leader's base
        }
        leap_to(configuration().inherited_index);  // this node's base was another leader's
    }
    if (contradicts(message.last_included)) {
        refuse_leader(message.header.from);
        return;
    }
    if (message.last_included.index <= commit_index_) {
        verified_index_ = std::max(verified_index_, message.last_included.index);
        acknowledge(message.header.from);  // this node already has those entries
        return;
    }
    // The leader has replaced this data directory, or has gone back to a time before it. Its
    // snapshot must not overwrite what may be the only copy of newer entries.
    const Member* const own = committed_configuration().detail(options_.id);
    const Member* const named = message.configuration.detail(options_.id);
    if (own != nullptr && own->disk_id == options_.disk_id && options_.disk_id != 0 &&
        named != nullptr && named->disk_id != options_.disk_id) {
        ++statistics_.rejected_messages;
        return;
    }
    next_.snapshot_chunks.push_back(std::move(message));
}

void Core::on(const InstallSnapshotReply& message) {
    if (Progress* progress = member(message.header.from)) {
        progress->silent_ticks = 0;
        if (progress->state == Progress::State::snapshot) {
            next_.snapshot_replies.push_back(message);
        }
    }
}

}  // namespace cairn::raft
