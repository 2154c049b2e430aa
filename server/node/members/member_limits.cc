#include "server/node/members/member_limits.h"

#include <algorithm>
#include <vector>

#include "cairn/server/v1/peer.pb.h"

namespace cairn::server {

MemberLimits::MemberLimits(const raft::Core& core, raft::Transport& transport,
                           const std::optional<fsm::Limits>& own)
    : core_(core), transport_(transport) {
    if (own) {
        limits_[core.id()] = *own;
    }
}

void MemberLimits::tell(raft::NodeId peer) {
    const fsm::Limits* const own = of(core_.id());
    if (own != nullptr && peer != core_.id()) {
        v1::PeerNote note;
        fsm::encode_limits(*own, *note.mutable_limits());
        transport_.send_application(peer, note.SerializeAsString());  // or in a second
    }
}

void MemberLimits::tell_all() {
    const std::vector<raft::NodeId> members = core_.configuration().members();
    std::erase_if(limits_, [&](const auto& told) {
        return told.first != core_.id() && !std::ranges::binary_search(members, told.first);
    });
    for (const raft::NodeId member : members) {
        tell(member);
    }
}

void MemberLimits::on_told(raft::NodeId from, const fsm::Limits& limits) {
    limits_[from] = limits;
}

const fsm::Limits* MemberLimits::of(raft::NodeId member) const {
    const auto found = limits_.find(member);
    return found == limits_.end() ? nullptr : &found->second;
}

fsm::Limits MemberLimits::wanted(const fsm::Limits& current) const {
    const fsm::Limits* const own = of(core_.id());
    if (own == nullptr) {
        return current;
    }
    const raft::Configuration& configuration = core_.configuration();
    fsm::Limits smallest = *own;
    for (const auto* voters : {&configuration.voters, &configuration.outgoing_voters}) {
        for (const raft::NodeId voter : *voters) {
            const fsm::Limits* const told = of(voter);
            smallest = fsm::smallest_of(smallest, told == nullptr ? current : *told);
        }
    }
    return smallest;
}

}  // namespace cairn::server
