#include "server/node/members/member_disks.h"

#include <algorithm>

namespace cairn::server {

void MemberDisks::update(DiskState own, bool leads_a_store, std::int64_t now_ns) {
    now_ns_ = now_ns;
    followed_ns_ = node_.core().is_leader() || leads_a_store ? followed_ns_ : now_ns;
    const raft::NodeId self = node_.core().id();
    const bool has_changed = own != state_of(self);
    on_report(self, own, now_ns);
    std::erase_if(problems_, [&](const auto& problem) {
        return now_ns - problem.second.reported_ns > silence_ns;
    });
    if (has_changed || (!is_healthy(self) && now_ns - reported_ns_ >= report_interval_ns)) {
        reported_ns_ = now_ns;
        for (const raft::NodeId member : node_.core().configuration().members()) {
            report_to(member);
        }
    }
}

void MemberDisks::on_report(raft::NodeId from, DiskState state, std::int64_t now_ns) {
    if (state == v1::DiskReport::HEALTHY) {
        problems_.erase(from);
    } else if (from == node_.core().id() || node_.core().configuration().contains(from)) {
        problems_[from] = {state, now_ns};
    }
}

void MemberDisks::on_connected(raft::NodeId peer) {
    if (!is_healthy(node_.core().id())) {
        report_to(peer);
    }
}

bool MemberDisks::lacks_room() const {
    const raft::Configuration& configuration = node_.core().configuration();
    const bool is_any_full = std::ranges::any_of(problems_, [&](const auto& problem) {
        return problem.second.state == v1::DiskReport::FULL &&
               configuration.is_voter(problem.first);
    });
    return is_any_full && !raft::has_quorum(configuration, [this](raft::NodeId id) {
               return state_of(id) != v1::DiskReport::FULL && is_reachable(id);
           });
}

std::vector<raft::NodeId> MemberDisks::unhealthy() const {
    std::vector<raft::NodeId> members;
    members.reserve(problems_.size());
    for (const auto& [member, problem] : problems_) {
        members.push_back(member);
    }
    return members;
}

DiskState MemberDisks::state_of(raft::NodeId member) const {
    const auto found = problems_.find(member);
    return found == problems_.end() ? v1::DiskReport::HEALTHY : found->second.state;
}

// A new leader hasn't heard all of its followers yet.
bool MemberDisks::is_reachable(raft::NodeId member) const {
    const std::int64_t heard_ns = std::max(node_.last_heard_ns(member),
                                           heard_ns_.contains(member) ? heard_ns_.at(member) : 0);
    return member == node_.core().id() || now_ns_ - followed_ns_ < report_interval_ns ||
           (heard_ns != 0 && now_ns_ - heard_ns <= silence_ns);
}

void MemberDisks::report_to(raft::NodeId member) {
    if (member != node_.core().id()) {
        v1::PeerNote note;
        note.mutable_disk()->set_state(state_of(node_.core().id()));
        transport_.send_application(member, note.SerializeAsString());  // or in a second
    }
}

}  // namespace cairn::server
