#include "server/node/members/member_removal.h"

#include "server/node/members/store_members.h"

namespace cairn::server {

raft::NodeId MemberRemoval::leaving() const {
    return has_applied_rejoins(node_.metadata) ? node_.metadata.catalog()->leaving_member() : 0;
}

bool MemberRemoval::leaves_stores(raft::NodeId member) {
    const raft::NodeId leaving = node_.metadata.catalog()->leaving_member();
    const bool is_marking =
        marked_term_ == node_.metadata.core().term() && marked_member_ != leaving;
    if (!node_.metadata.may_propose() || is_marking ||
        (leaving != member && node_.metadata.core().configuration().contains(leaving))) {
        return false;
    }
    if (leaving == member || node_.metadata.catalog()->stores().empty()) {
        return has_left_stores(node_.stores, node_.metadata, member);
    }
    mark_leaving(member);
    return false;
}

bool MemberRemoval::ends_leaving(raft::NodeId member) {
    const raft::NodeId leaving = node_.metadata.catalog()->leaving_member();
    if (!node_.metadata.may_propose() ||
        (marked_term_ == node_.metadata.core().term() && marked_member_ != leaving)) {
        return false;
    }
    if (leaving == member) {
        mark_leaving(0);
    }
    return leaving != member;
}

void MemberRemoval::mark_leaving(raft::NodeId member) {
    // A queued write could reach a later leader, and replace a member that is still leaving.
    v1::StoreCommand command;
    command.set_leaving_member(member);
    if (node_.metadata.propose(command, node_.clock.steady_ns())) {
        marked_member_ = member;
        marked_term_ = node_.metadata.core().term();
    }
}

std::string MemberRemoval::removal_refusal() const {
    for (const fsm::StoreEntry* const store : node_.metadata.published()) {
        if (health_.is_lost(store->id)) {
            return "The store \"" + store->name +
                   "\" is damaged and has no leader; restore or delete it first.";
        }
    }
    return {};
}

}  // namespace cairn::server
