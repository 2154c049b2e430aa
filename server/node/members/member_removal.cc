#include "server/node/members/member_removal.h"

#include "server/node/members/store_members.h"

namespace cairn::server {

raft::NodeId MemberRemoval::leaving() const {
    return has_applied_rejoins(metadata_) ? metadata_.catalog()->leaving_member() : 0;
}

bool MemberRemoval::leaves_stores(raft::NodeId member) {
    const raft::NodeId leaving = metadata_.catalog()->leaving_member();
    const bool is_marking = marked_term_ == metadata_.core().term() && marked_member_ != leaving;
    if (!metadata_.may_propose() || is_marking ||
        (leaving != member && metadata_.core().configuration().contains(leaving))) {
        return false;
    }
    if (leaving == member || metadata_.catalog()->stores().empty()) {
        return has_left_stores(stores_, metadata_, member);
    }
    mark_leaving(member);
    return false;
}

bool MemberRemoval::ends_leaving(raft::NodeId member) {
    const raft::NodeId leaving = metadata_.catalog()->leaving_member();
    if (!metadata_.may_propose() ||
        (marked_term_ == metadata_.core().term() && marked_member_ != leaving)) {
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
    if (metadata_.propose(command, clock_.steady_ns())) {
        marked_member_ = member;
        marked_term_ = metadata_.core().term();
    }
}

std::string MemberRemoval::removal_refusal() const {
    for (const fsm::StoreEntry* const store : metadata_.published()) {
        if (health_.is_lost(store->id)) {
            return "The store \"" + store->name +
                   "\" is damaged and has no leader; restore or delete it first.";
        }
    }
    return {};
}

}  // namespace cairn::server
