// How one configuration may follow another (thesis §4.2.1, §4.3): learners are added and removed in
// one step, voters by joint consensus. Pure functions; raft::Core decides when a change may be
// made.
#pragma once

#include <cstdint>
#include <span>

#include "raft/core/configuration.h"

namespace cairn::raft {

enum class ChangeError : std::uint8_t {
    none,
    not_leader,
    not_ready,  // no entry of this term is committed yet, or leadership is being transferred
    pending,    // another change is in progress
    no_quorum,  // the leader doesn't hear a quorum of the remaining voters
    unchanged,  // nothing to change
    no_such_member,
    other_address,  // the member has another address, or another member has the address
    was_removed,    // the id returns only by plan_rejoin()
    too_many,
    invalid_member,  // id 0, or an invalid address
    last_voter,
    leader_itself,  // it has to transfer leadership first
};

struct PlannedChange {
    ChangeError error = ChangeError::none;
    Configuration next;  // when there is no error
};

// Adds a learner.
PlannedChange plan_addition(const Configuration& now, const Member& member);
PlannedChange plan_removal(const Configuration& now, NodeId id);
// Makes a voter of a learner.
PlannedChange plan_promotion(const Configuration& now, NodeId id);
// A member lost its data directory and has a new one. A voter becomes a learner until it has caught
// up.
PlannedChange plan_new_disk(const Configuration& now, NodeId id, std::uint64_t disk_id);
// Makes a node with an empty data directory a learner, whether its id is a member's, a removed one
// or a new one. Counts it in Configuration::rejoins.
PlannedChange plan_rejoin(const Configuration& now, const Member& member);

// Lists in `next` the data directory that the member has in `now`, which `next` removes or
// replaces.
void retire_disk(const Configuration& now, NodeId id, bool is_repaired, Configuration& next);

// `seen` are members as they presented themselves. Notes data directories where none is noted yet,
// and new addresses of members with the data directory that is noted. Ignores other ids.
PlannedChange plan_notes(const Configuration& now, std::span<const Member> seen);

// Completes joint consensus; `now` must be committed.
Configuration leave_joint(const Configuration& now);

// Whether `next` may follow `now`: `now` isn't joint, and voters change only by joint consensus.
bool is_single_step(const Configuration& now, const Configuration& next);

}  // namespace cairn::raft
