// Core: membership (thesis chapter 4). A configuration is in force from the moment it is appended.
// The leader completes joint consensus, and makes voters of learners that have caught up.

#include <algorithm>

#include "raft/core/core.h"
#include "raft/core/invariant.h"

namespace cairn::raft {

void Core::note_configuration(const Entry& entry) {
    if (entry.kind == EntryKind::configuration) {
        Configuration configuration;
        const bool valid = decode_configuration(entry.payload.view(), configuration);
        RAFT_ASSERT(valid);  // checked when the entry arrived
        configurations_.append(entry.index, std::move(configuration));
    }
}

// A lost data directory takes the node's acknowledgements and votes with it, so votes belong to
// data directories. Once the configuration names one for this node, only that one may vote. Before,
// only founders may: a node that joined an existing group waits until the group makes it a voter.
bool Core::is_trusted_voter(const Configuration& configuration) const {
    const Member* self = configuration.detail(options_.id);
    if (self != nullptr && self->disk_id != 0 && options_.disk_id != 0) {
        return self->disk_id == options_.disk_id && configuration.may_campaign(options_.id);
    }
    return !options_.joined;
}

// Whether a reply counts for the member with its id. From another data directory it doesn't,
// neither for commits nor for leadership: the member's own directory may have voted for a newer
// leader.
bool Core::is_of_member(const Progress& progress, const AppendEntriesReply& message) const {
    if (progress.disk_id != 0 && message.disk_id != 0) {
        return progress.disk_id == message.disk_id;
    }
    return !message.joined || !configuration().is_voter(progress.id);
}

bool Core::may_campaign() const {
    const auto may_by = [this](const Configuration& configuration) {
        return configuration.may_campaign(options_.id) && is_trusted_voter(configuration) &&
               !lacks_lost_entries();
    };
    if (configuration().contains(options_.id) || configurations_.current_index() <= commit_index_) {
        return may_by(configuration());
    }
    // Removed by an entry that may not be committed. Nodes without that entry may need this node as
    // leader, so it campaigns, without a vote of its own (§4.2.2, figure 4.6).
    return may_by(configurations_.at(configurations_.current_index() - 1));
}

ChangeError Core::may_change_configuration() const {
    if (!is_leader()) {
        return ChangeError::not_leader;
    }
    // An entry of this leader's term must be committed first (Ongaro, raft-dev 2015).
    if (!leads_with_commit() || is_transferring()) {
        return ChangeError::not_ready;
    }
    const bool pending =
        configurations_.current_index() > commit_index_ || configuration().is_joint();
    return pending ? ChangeError::pending : ChangeError::none;
}

ChangeResult Core::change_configuration(const Configuration& next) {
    if (const ChangeError error = may_change_configuration(); error != ChangeError::none) {
        return {error, 0, 0};
    }
    RAFT_ASSERT(is_single_step(configuration(), next));
    if (!std::ranges::binary_search(next.voters, options_.id)) {
        return {ChangeError::leader_itself, 0, 0};
    }
    if (next.voters != configuration().voters && !hears_quorum_of(next)) {
        return {ChangeError::no_quorum, 0, 0};
    }
    append_configuration(next);
    return {ChangeError::none, log_.last_index(), hard_state_.term};
}

void Core::append_configuration(const Configuration& next) {
    append_as_leader(EntryKind::configuration, Payload::copy_of(encode_configuration(next)));
    configurations_.append(log_.last_index(), next);
    match_progress_to_configuration(*leader());
}

// Whether the leader heard this member within the last election timeout, with the data directory
// that `next` names for it.
bool Core::hears(NodeId id, const Configuration& next) const {
    const Progress* progress = member(id);
    const Member* detail = next.detail(id);
    return progress != nullptr && progress->silent_ticks < options_.election_timeout_ticks &&
           (detail == nullptr || detail->disk_id == 0 || progress->heard_disk_id == 0 ||
            progress->heard_disk_id == detail->disk_id);
}

// Without it, CheckQuorum would depose this leader after the change.
bool Core::hears_quorum_of(const Configuration& next) const {
    return has_quorum(next, [&](NodeId id) { return id == options_.id || hears(id, next); });
}

// Keeps the progress of members that stay, unless their data directory is a new one.
void Core::match_progress_to_configuration(Leader& leading) {
    std::vector<Progress> matched;
    std::vector<NodeId> members = configuration().members();
    if (!std::binary_search(members.begin(), members.end(), options_.id)) {
        members.insert(std::lower_bound(members.begin(), members.end(), options_.id), options_.id);
    }
    for (const NodeId id : members) {
        const Member* detail = configuration().detail(id);
        const std::uint64_t disk_id = detail == nullptr ? 0 : detail->disk_id;
        const auto known = std::ranges::find(leading.progress, id, &Progress::id);
        const bool is_known = known != leading.progress.end();
        // The first data directory noted for a founder is the one that it always had.
        const bool same_disk =
            is_known && (known->disk_id == disk_id ||
                         (known->disk_id == 0 && configuration().may_campaign(id)));
        if (same_disk || (is_known && id == options_.id)) {
            known->disk_id = disk_id;
            matched.push_back(std::move(*known));
            continue;
        }
        Progress progress;
        progress.id = id;
        progress.disk_id = disk_id;
        progress.next_index = log_.last_index() + 1;
        progress.silent_ticks = is_known ? known->silent_ticks : options_.election_timeout_ticks;
        progress.heard_disk_id = is_known ? known->heard_disk_id : 0;
        progress.has_joined = is_known && known->has_joined;
        matched.push_back(std::move(progress));
    }
    leading.progress = std::move(matched);
    if (!configuration().may_campaign(leading.transfer_target)) {
        leading.transfer_target = 0;
    }
}

void Core::finish_configuration_change() {
    if (configurations_.current_index() > commit_index_ || !leads_with_commit()) {
        return;
    }
    if (configuration().is_joint()) {
        append_configuration(leave_joint(configuration()));
        return;
    }
    if (!configuration().is_voter(options_.id)) {
        step_down_for_removal();
    }
}

// An earlier leader began to remove this node (§4.2.2). A member with the whole log takes over.
void Core::step_down_for_removal() {
    const auto successor = std::ranges::find_if(progress(), [&](const Progress& progress) {
        return progress.id != options_.id && configuration().may_campaign(progress.id) &&
               progress.match_index == log_.last_index();
    });
    if (successor != progress().end()) {
        send(TimeoutNow{header_for(successor->id)});
    }
    become_follower(hard_state_.term, 0);
}

// Catch-up rounds (§4.2.1): each replicates the log as it was when the round began. A learner that
// completes a round within an election timeout, and isn't silent, keeps up.
void Core::tick_learners(Leader& leading) {
    if (configuration().learners.empty() || may_change_configuration() != ChangeError::none) {
        return;
    }
    for (Progress& progress : leading.progress) {
        const Member* detail = configuration().detail(progress.id);
        if (!configuration().is_learner(progress.id) || detail == nullptr ||
            detail->stays_learner || (detail->disk_id == 0 && options_.disk_id != 0)) {
            continue;
        }
        ++progress.catch_up_ticks;
        if (progress.state != Progress::State::replicate || progress.match_index == 0 ||
            progress.match_index < progress.catch_up_target ||
            !hears(progress.id, configuration())) {
            continue;
        }
        const bool keeps_up = progress.catch_up_target != 0 &&
                              progress.catch_up_ticks <= options_.election_timeout_ticks;
        progress.catch_up_target = log_.last_index();
        progress.catch_up_ticks = 0;
        if (!keeps_up) {
            continue;
        }
        const PlannedChange promotion = plan_promotion(configuration(), progress.id);
        if (promotion.error == ChangeError::none && hears_quorum_of(promotion.next)) {
            append_configuration(promotion.next);  // invalidates `progress`
            return;
        }
    }
}

}  // namespace cairn::raft
