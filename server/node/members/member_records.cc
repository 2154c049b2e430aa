#include "server/node/members/member_records.h"

#include <algorithm>

#include <spdlog/spdlog.h>

namespace cairn::server {

namespace {

// Knowing the leader isn't enough: it also sends to a replaced data directory.
bool is_accepted_by_leader(const raft::Core& core, const raft::Transport& transport) {
    const auto is_leader = [&core](const raft::PeerStatus& peer) {
        return peer.id == core.leader_id() && peer.connected;
    };
    return core.is_leader() ||
           (core.leader_id() != 0 && std::ranges::any_of(transport.peers(), is_leader));
}

}  // namespace

bool is_reachable_address(const std::string& address) {
    const Expected<Address> parsed = parse_address(address, PortZero::refused);
    return parsed && parsed->text() == address && !parsed->is_wildcard();
}

bool has_settled_members(const raft::Core& core) {
    return core.configurations().current_index() <= core.commit_index() &&
           !core.configuration().is_joint();
}

void MemberRecords::turn(std::int64_t now_ns, fsm::Version version) {
    const raft::Core& core = node_.core();
    version_ = version;
    has_had_leader_ = has_had_leader_ || is_accepted_by_leader(core, transport_);
    if (std::exchange(has_changed_, false)) {
        replaced_disks_.clear();  // the change may have outdated them; the others ask again
        transport_.flush();       // the last messages to removed members
        update_transport();
    }
    readmit_members(now_ns);
    record_members(now_ns);
    // The record needs the cluster version, which is in the log.
    if (retirement_ && !core.has_more_committed() && !std::exchange(has_reported_, true)) {
        options_.on_retired({retirement_->is_replaced, has_had_leader_,
                             core.committed_configuration().founding_id, disk_record()});
    }
}

void MemberRecords::on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) {
    if (node_.core().configuration().contains(peer)) {
        replaced_disks_[peer] = disk_id;
    }
}

void MemberRecords::on_removed(raft::NodeId by, bool is_replaced) {
    if (retirement_) {
        return;
    }
    if (is_replaced && node_.core().is_blank()) {
        spdlog::warn("this node has no data, and node {} has a cluster; rejoining it", by);
    } else {
        spdlog::error("node {} reports that this node was {}", by,
                      is_replaced ? "replaced" : "removed from the cluster");
    }
    retirement_.emplace().is_replaced = is_replaced;
}

// After a restart the commit index can lag, but only an admitted learner is made a voter.
raft::DiskRecord MemberRecords::disk_record() const {
    const raft::Core& core = node_.core();
    const auto names_disk = [&](const raft::Configuration& configuration) {
        const raft::Member* const self = configuration.detail(core.id());
        return self != nullptr && self->disk_id == options_.disk_id;
    };
    const raft::Configuration& current = core.configuration();
    const bool was_admitted = names_disk(core.committed_configuration()) ||
                              (names_disk(current) && current.may_campaign(core.id()));
    // A directory with old data may have been retired before clusters listed that. A node that is
    // still applying its log doesn't know the version yet, so it asks for the stronger proof.
    const bool lists_retired_disks =
        version_ >= fsm::retired_disks_version || !current.retired_disks.empty();
    return {.committed = core.log().position_at(core.commit_index()),
            .was_admitted = was_admitted,
            .would_be_listed = was_admitted &&
                               (lists_retired_disks || core.has_more_committed() || version_ == 0)};
}

bool MemberRecords::continues(const raft::LogPosition& committed) const {
    const raft::Core& core = node_.core();
    return !has_changed_ && core.configurations().current_index() <= core.commit_index() &&
           core.has_committed(committed);
}

// All nodes reject a member with a new data directory until the cluster has agreed that it is a
// learner with this directory.
void MemberRecords::readmit_members(std::int64_t now_ns) {
    if (replaced_disks_.empty()) {
        return;
    }
    const raft::Core& core = node_.core();
    if (!core.is_leader()) {
        replaced_disks_.clear();  // the member retries, and contacts the leader too
        return;
    }
    for (auto replaced = replaced_disks_.begin(); replaced != replaced_disks_.end();) {
        if (core.may_change_configuration() != raft::ChangeError::none) {
            return;
        }
        raft::PlannedChange planned =
            raft::plan_new_disk(core.configuration(), replaced->first, replaced->second);
        raft::retire_disk(core.configuration(), replaced->first, true, planned.next);
        const bool appended =
            planned.error == raft::ChangeError::none &&
            node_.change_configuration(planned.next, now_ns).error == raft::ChangeError::none;
        if (appended) {
            spdlog::warn("node {} lost its data; it is a learner until it has caught up again",
                         replaced->first);
        }
        replaced = replaced_disks_.erase(replaced);  // the member retries if this failed
    }
}

void MemberRecords::record_members(std::int64_t now_ns) {
    const raft::Core& core = node_.core();
    if (options_.disk_id == 0 || now_ns - checked_ns_ < options_.check_interval_ns ||
        core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    checked_ns_ = now_ns;
    std::vector<raft::Member> seen{{core.id(), options_.raft_address, options_.disk_id}};
    for (const raft::PeerStatus& peer : transport_.peers()) {
        if (peer.founding_id == 0 || peer.founding_id == core.configuration().founding_id) {
            seen.push_back({peer.id, peer.raft_address, peer.disk_id});
        }
    }
    for (raft::Member& member : seen) {
        if (!is_reachable_address(member.address)) {
            member.address.clear();
        }
    }
    const raft::PlannedChange planned = raft::plan_notes(core.configuration(), seen);
    if (planned.error == raft::ChangeError::none) {
        (void)node_.change_configuration(planned.next, now_ns);  // the next check retries
    }
}

void MemberRecords::update_transport() {
    const raft::Core& core = node_.core();
    const raft::Configuration& current = core.configuration();
    const raft::Configuration& committed = core.committed_configuration();
    if (current.members().empty()) {
        return;  // joining: the transport knows the address it was given
    }
    std::vector<raft::Member> members;
    MemberRecordOptions::Members addresses;
    const auto add_if_addressed = [&](const raft::Member* member) {
        if (member != nullptr && !member->address.empty()) {
            members.push_back(*member);
            addresses.emplace_back(member->id, member->address);
        }
    };
    for (const raft::NodeId id : current.members()) {
        add_if_addressed(current.detail(id));
    }
    // A removed member stays one until the removal is committed.
    for (const raft::NodeId id : committed.members()) {
        if (!current.contains(id)) {
            add_if_addressed(committed.detail(id));
        }
    }
    std::vector<raft::NodeId> gone;
    for (const raft::NodeId id : committed.removed) {
        if (!current.contains(id) && !committed.contains(id)) {
            gone.push_back(id);
        }
    }
    transport_.set_members(members, gone,
                           {committed.founding_id, core.is_leader(), committed.rejoins,
                            committed.retired_disks, committed.inherited_index != 0});
    // A node that rejoined replays configurations from before that, maybe with its own removal.
    if (!has_settled_members(core) || current.rejoins < options_.rejoins) {
        return;
    }
    if (current.was_removed(core.id()) && !current.contains(core.id()) && !retirement_) {
        spdlog::warn("this node was removed from the cluster");
        retirement_.emplace();
    }
    options_.on_members(addresses);
}

}  // namespace cairn::server
