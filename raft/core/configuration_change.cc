#include "raft/core/configuration_change.h"

#include <algorithm>

namespace cairn::raft {

namespace {

void insert(std::vector<NodeId>& ids, NodeId id) {
    const auto at = std::ranges::lower_bound(ids, id);
    if (at == ids.end() || *at != id) {
        ids.insert(at, id);
    }
}

Member& detail_of(Configuration& configuration, NodeId id) {
    const auto at = std::ranges::lower_bound(configuration.details, id, {}, &Member::id);
    if (at != configuration.details.end() && at->id == id) {
        return *at;
    }
    return *configuration.details.insert(at, Member{.id = id});
}

}  // namespace

PlannedChange plan_addition(const Configuration& now, const Member& member) {
    if (member.id == 0 || !is_member_address(member.address)) {
        return {ChangeError::invalid_member, {}};
    }
    if (now.was_removed(member.id)) {
        return {ChangeError::was_removed, {}};
    }
    if (now.contains(member.id)) {
        const Member* known = now.detail(member.id);
        const bool same = known != nullptr && known->address == member.address;
        return {same ? ChangeError::unchanged : ChangeError::other_address, {}};
    }
    if (!member.address.empty() &&
        std::ranges::count(now.details, member.address, &Member::address) > 0) {
        return {ChangeError::other_address, {}};
    }
    // Each learner may become a voter.
    if (now.learners.size() >= learners_max ||
        (!member.stays_learner && now.voters.size() + now.learners.size() >= voters_max)) {
        return {ChangeError::too_many, {}};
    }
    PlannedChange planned{ChangeError::none, now};
    insert(planned.next.learners, member.id);
    detail_of(planned.next, member.id) = member;
    return planned;
}

PlannedChange plan_removal(const Configuration& now, NodeId id) {
    if (!now.contains(id)) {
        return {now.was_removed(id) ? ChangeError::unchanged : ChangeError::no_such_member, {}};
    }
    if (now.voters == std::vector<NodeId>{id}) {
        return {ChangeError::last_voter, {}};
    }
    PlannedChange planned{ChangeError::none, now};
    Configuration& next = planned.next;
    const bool voter = now.is_voter(id);
    if (voter) {
        std::erase(next.voters, id);
        next.outgoing_voters = now.voters;
    }
    std::erase(next.learners, id);
    if (!voter) {
        std::erase_if(next.details, [id](const Member& member) { return member.id == id; });
    }
    insert(next.removed, id);
    if (next.removed.size() > removed_max) {
        next.removed.erase(next.removed.begin());
    }
    return planned;
}

PlannedChange plan_promotion(const Configuration& now, NodeId id) {
    if (!now.is_learner(id)) {
        return {now.contains(id) ? ChangeError::unchanged : ChangeError::no_such_member, {}};
    }
    if (now.voters.size() >= voters_max) {
        return {ChangeError::too_many, {}};
    }
    PlannedChange planned{ChangeError::none, now};
    std::erase(planned.next.learners, id);
    insert(planned.next.voters, id);
    planned.next.outgoing_voters = now.voters;
    return planned;
}

PlannedChange plan_new_disk(const Configuration& now, NodeId id, std::uint64_t disk_id) {
    if (!now.contains(id)) {
        return {now.was_removed(id) ? ChangeError::was_removed : ChangeError::no_such_member, {}};
    }
    const Member* known = now.detail(id);
    if (known != nullptr && known->disk_id == disk_id) {
        return {ChangeError::unchanged, {}};
    }
    if (now.voters == std::vector<NodeId>{id}) {
        return {ChangeError::last_voter, {}};
    }
    if (now.is_voter(id) && now.learners.size() >= learners_max) {
        return {ChangeError::too_many, {}};
    }
    PlannedChange planned{ChangeError::none, now};
    Configuration& next = planned.next;
    if (now.is_voter(id)) {
        std::erase(next.voters, id);
        insert(next.learners, id);
        next.outgoing_voters = now.voters;
    }
    detail_of(next, id).disk_id = disk_id;
    return planned;
}

PlannedChange plan_rejoin(const Configuration& now, const Member& member) {
    if (member.disk_id == 0 || !is_member_address(member.address)) {
        return {ChangeError::invalid_member, {}};
    }
    const auto owner = std::ranges::find(now.details, member.address, &Member::address);
    if (owner != now.details.end() && owner->id != member.id) {
        return {ChangeError::other_address, {}};
    }
    Configuration base = now;
    std::erase(base.removed, member.id);
    // A node that never got the response to its first request still has the same empty directory.
    std::erase_if(base.retired_disks,
                  [&](const RetiredDisk& disk) { return disk.disk_id == member.disk_id; });
    ++base.rejoins;
    if (!base.contains(member.id)) {
        return plan_addition(base, member);
    }
    detail_of(base, member.id).address = member.address;
    return plan_new_disk(base, member.id, member.disk_id);
}

void retire_disk(const Configuration& now, NodeId id, bool is_repaired, Configuration& next) {
    std::vector<RetiredDisk>& retired = next.retired_disks;
    for (RetiredDisk& earlier : retired) {
        earlier.is_repaired = earlier.is_repaired && (is_repaired || earlier.member != id);
    }
    if (const Member* const known = now.detail(id); known != nullptr && known->disk_id != 0) {
        retired.push_back({id, known->disk_id, is_repaired});
    }
    if (retired.size() > retired_disks_max) {
        retired.erase(retired.begin());
    }
}

PlannedChange plan_notes(const Configuration& now, std::span<const Member> seen) {
    PlannedChange planned{ChangeError::unchanged, now};
    for (const Member& member : seen) {
        if (member.disk_id == 0 || !now.contains(member.id)) {
            continue;
        }
        const bool is_free =
            std::ranges::count(planned.next.details, member.address, &Member::address) == 0;
        Member& detail = detail_of(planned.next, member.id);
        if (detail.disk_id == 0) {
            detail.disk_id = member.disk_id;
            planned.error = ChangeError::none;
        }
        if (detail.disk_id == member.disk_id && !member.address.empty() && is_free) {
            detail.address = member.address;
            planned.error = ChangeError::none;
        }
    }
    return planned;
}

Configuration leave_joint(const Configuration& now) {
    Configuration next = now;
    next.outgoing_voters.clear();
    std::erase_if(next.details, [&](const Member& member) { return !next.contains(member.id); });
    return next;
}

bool is_single_step(const Configuration& now, const Configuration& next) {
    return !now.is_joint() && validate(next).empty() &&
           (next.is_joint() ? next.outgoing_voters == now.voters : next.voters == now.voters);
}

}  // namespace cairn::raft
