// Replica: the status of the cluster as this node sees it. The leader knows most; a node leaves out
// what it can't know.
#include <algorithm>
#include <iterator>
#include <span>

#include "server/node/replica.h"

namespace cairn::server {

namespace {

// During a membership change the old configuration still counts: it shows which nodes can be
// stopped safely.
bool is_committed_voter(const raft::Configuration& committed, raft::NodeId id) {
    const std::vector<raft::NodeId>& voters =
        committed.is_joint() ? committed.outgoing_voters : committed.voters;
    return std::ranges::binary_search(voters, id);
}

// Nodes that are being added or removed are included until the change is committed.
std::vector<raft::NodeId> members_of(const raft::Core& core) {
    const std::vector<raft::NodeId> current = core.configuration().members();
    const std::vector<raft::NodeId> committed = core.committed_configuration().members();
    std::vector<raft::NodeId> members;
    std::ranges::set_union(current, committed, std::back_inserter(members));
    return members;
}

}  // namespace

std::string_view role_text(raft::RoleName role) {
    switch (role) {
        case raft::RoleName::follower:
            return "follower";
        case raft::RoleName::pre_candidate:
            return "pre_candidate";
        case raft::RoleName::candidate:
            return "candidate";
        case raft::RoleName::leader:
            break;
    }
    return "leader";
}

ClusterStatus Replica::cluster_status() const {
    const raft::Core& core = node_.core();
    ClusterStatus status;
    status.cluster_id = options_.cluster_id;
    status.founding_id = lineage_.founding_id();
    status.node = core.id();
    status.state = role_text(core.role());
    status.leader = core.leader_id();
    status.term = core.term();
    status.commit_index = core.commit_index();
    status.applied_index = state_machine_.applied_index();
    status.last_index = core.log().last_index();
    status.ready = core.leader_id() != 0 && status.applied_index == status.commit_index;
    status.leader_since_utc_ns = leader_since_utc_ns_;
    status.started_utc_ns = started_utc_ns_;
    status.snapshot_index = snapshots_.last_index();
    status.disk_ns = storage_.recent_append_ns();
    status.data = usage_of(state_machine_, {});
    status.removed = core.configuration().removed;
    raft::Index last_index = status.last_index;
    if (const LinkProbe::Link* leader = links_.link(status.leader)) {
        last_index = std::max(last_index, leader->stable_index.value_or(0));
    }
    const std::vector<raft::PeerStatus> peers = transport_.peers();
    for (const raft::NodeId id : members_of(core)) {
        status.members.push_back(member_status(id, peers, last_index));
    }
    return status;
}

MemberStatus Replica::member_status(raft::NodeId id, const std::vector<raft::PeerStatus>& peers,
                                    raft::Index last_index) const {
    const raft::Core& core = node_.core();
    MemberStatus member;
    member.id = id;
    member.voter = is_committed_voter(core.committed_configuration(), id);
    member.state = "unknown";
    std::int64_t heard_ns = node_.last_heard_ns(id);
    if (id == core.id()) {
        member.raft_address = options_.raft_address;
        member.http_address = options_.http_address;
        member.etcd_url = options_.etcd_url;
        member.state = role_text(core.role());
        member.match_index = core.log().stable_index();
        heard_ns = steady_ns_;
    }
    if (const auto peer = std::ranges::find(peers, id, &raft::PeerStatus::id);
        peer != peers.end()) {
        member.raft_address = peer->raft_address;
        member.http_address = peer->http_address;
        member.etcd_url = peer->etcd_url;
        member.state = !peer->connected && !peer->heard ? "unreachable"
                       : id == core.leader_id()         ? "leader"
                                                        : "follower";
    }
    if (const raft::Member* detail = core.configuration().detail(id)) {
        member.raft_address = detail->address.empty() ? member.raft_address : detail->address;
        member.disk_id = detail->disk_id;
    }
    if (const LinkProbe::Link* link = links_.link(id)) {
        member.rtt_ns = link->rtt_ns;
        member.hears = LinkProbe::hears(*link, steady_ns_);
        member.reaches = LinkProbe::reaches(*link, steady_ns_);
        member.match_index = link->stable_index;
        heard_ns = std::max(heard_ns, link->heard_ns);
    }
    const std::span<const raft::Progress> progress = core.progress();
    if (const auto found = std::ranges::find(progress, id, &raft::Progress::id);
        found != progress.end()) {
        member.match_index = found->match_index;
    }
    if (const fsm::Limits* limits = limits_.of(id)) {
        member.max_data_bytes = limits->data_bytes_max;
    }
    if (!disks_.is_healthy(id)) {
        member.disk_problem = disks_.state_of(id) == v1::DiskReport::FULL ? "full" : "failing";
    }
    if (member.match_index) {
        member.lag = last_index - std::min(last_index, *member.match_index);
    }
    if (heard_ns != 0) {
        member.last_contact_ms = std::max<std::int64_t>(steady_ns_ - heard_ns, 0) / 1'000'000;
    }
    return member;
}

// The gateways accept browser requests from pages that other members serve.
void Replica::note_addresses() {
    const std::vector<raft::NodeId> members = node_.core().configuration().members();
    std::vector<std::string> addresses = {options_.http_address};
    for (raft::PeerStatus& peer : transport_.peers()) {
        if (std::ranges::binary_search(members, peer.id)) {
            addresses.push_back(std::move(peer.http_address));
        }
    }
    view_.http_addresses.set(std::move(addresses));
}

}  // namespace cairn::server
