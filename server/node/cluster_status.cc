// NodeHost: the status of the cluster as this node sees it. The leader knows most; a node leaves
// out what it can't know.
#include <algorithm>
#include <iterator>
#include <span>

#include "server/node/node_host.h"

namespace cairn::server {

namespace {

// Nodes that are being added or removed are included until the change is committed.
std::vector<raft::NodeId> shown_members_of(const raft::Core& core) {
    const std::vector<raft::NodeId> current = core.configuration().members();
    const std::vector<raft::NodeId> committed = core.committed_configuration().members();
    std::vector<raft::NodeId> members;
    std::ranges::set_union(current, committed, std::back_inserter(members));
    return members;
}

}  // namespace

ClusterStatus NodeHost::cluster_status() const {
    return cluster_status(*stores_.replica_of(ClusterMetadata::group()));
}

ClusterStatus NodeHost::cluster_status(const Replica& store, Failure confirmation) const {
    const raft::Core& core = store.core();
    const raft::Core& cluster = metadata_.core();
    ClusterStatus status;
    status.cluster_id = options_.cluster_id;
    if (const fsm::StoreEntry* const entry = metadata_.catalog()->find(store.id())) {
        status.store = entry->name;
    }
    status.is_suspended = store.summary().is_suspended();
    status.now_utc_ns = node_.clock.utc_ns();
    status.backup_age = metadata_.backup_age(store.id(), status.now_utc_ns);
    status.founding_id = store.lineage().founding_id();
    status.node = core.id();
    status.state = role_text(core.role());
    status.leader = core.leader_id();
    status.term = core.term();
    status.commit_index = core.commit_index();
    status.applied_index = store.summary().applied_index();
    status.last_index = core.log().last_index();
    status.ready = core.leader_id() != 0 && status.applied_index == status.commit_index;
    status.leader_since_utc_ns = store.leadership().since_utc_ns();
    status.started_utc_ns = started_utc_ns_;
    status.snapshot_index = store.snapshots().last_index();
    status.disk_ns = node_.storage.recent_append_ns();
    status.problems = node_health_.problems(store, confirmation);
    status.data = usage_of(store.state());
    if (const fsm::StoreEntry* const entry = metadata_.find(store.id());
        entry != nullptr && store.is_damaged()) {
        status.data.max_bytes = health_.status_of(*entry).max_bytes;
    }
    stores_.for_each([&](const Replica& each) {
        if ((&core == &cluster || &each == &store) && each.disk_history().status().short_ns) {
            ++status.short_histories;
        }
    });
    // A node that still replays its log could report that a rollback is possible when it no
    // longer is.
    if (auto upgrade = members_.upgrade.status(steady_ns_); !upgrade || metadata_.has_caught_up()) {
        status.cluster_version = metadata_.version();
        status.upgrade = std::move(upgrade);
    }
    status.upgrade_delay_ns = options_.upgrade_delay_ns;
    status.rejoins = cluster.committed_configuration().rejoins;
    status.removed = cluster.configuration().removed;
    raft::Index last_index = status.last_index;
    if (const LinkProbe::Link* leader = peers_.links.link(status.leader);
        leader != nullptr && &core == &cluster) {
        last_index = std::max(last_index, leader->stable_index.value_or(0));
    }
    const std::vector<raft::PeerStatus> peers = node_.transport.peers();
    for (const raft::NodeId id : shown_members_of(cluster)) {
        status.members.push_back(member_status(store, id, peers, last_index));
    }
    return status;
}

MemberStatus NodeHost::member_status(const Replica& store, raft::NodeId id,
                                     const std::vector<raft::PeerStatus>& peers,
                                     raft::Index last_index) const {
    const raft::Core& core = store.core();
    const raft::Core& cluster = metadata_.core();
    MemberStatus member;
    member.id = id;
    fsm::ClientAddress address = members_.addresses.find(id, peers);
    member.http_address = std::move(address.http_address);
    member.etcd_url = std::move(address.etcd_url);
    std::uint64_t disk_id = 0;  // that it runs with, which may be newer than the recorded one
    bool is_wiped = false;      // a node without its data has taken its place
    member.state = "unknown";
    std::int64_t heard_ns = store.node().last_heard_ns(id);
    if (id == core.id()) {
        member.raft_address = options_.raft_address;
        member.state = role_text(core.role());
        member.match_index = core.log().stable_index();
        heard_ns = steady_ns_;
        disk_id = core.options().disk_id;
        member.is_catching_up =
            !node_health_.have_stores_caught_up() && !health_.have_all_caught_up();
    }
    if (const auto peer = std::ranges::find(peers, id, &raft::PeerStatus::id);
        peer != peers.end()) {
        member.raft_address = peer->raft_address;
        is_wiped = peer->has_other_data && !peer->heard;
        disk_id = peer->heard ? peer->disk_id : 0;
        member.is_catching_up = peers_.heartbeat.report_of(id).is_catching_up;
        member.state = !peer->connected && !peer->heard ? "unreachable"
                       : id == core.leader_id()         ? "leader"
                                                        : "follower";
    }
    if (const raft::Member* detail = cluster.configuration().detail(id)) {
        member.raft_address = detail->address.empty() ? member.raft_address : detail->address;
        member.disk_id = detail->disk_id;
    }
    member.voter = !is_wiped && health_.is_voter(id, disk_id != 0 ? disk_id : member.disk_id);
    if (const LinkProbe::Link* link = peers_.links.link(id)) {
        member.rtt_ns = link->rtt_ns;
        member.hears = LinkProbe::hears(*link, steady_ns_);
        member.reaches = LinkProbe::reaches(*link, steady_ns_);
        member.match_index = &core == &cluster ? link->stable_index : std::nullopt;
        heard_ns = std::max(heard_ns, link->heard_ns);
    }
    if (const LinkProbe::Report* const report = peers_.links.report_of(id, steady_ns_);
        report != nullptr) {
        member.problems = NodeProblems::of_kind_bits(report->problem_bits);
    }
    const std::span<const raft::Progress> progress = core.progress();
    if (const auto found = std::ranges::find(progress, id, &raft::Progress::id);
        found != progress.end()) {
        member.match_index = found->match_index;
    }
    if (const fsm::Limits* limits = members_.limits.of(id)) {
        member.max_data_bytes = limits->data_bytes_max;
    }
    if (!members_.disks.is_healthy(id)) {
        member.disk_problem =
            members_.disks.state_of(id) == v1::DiskReport::FULL ? "full" : "failing";
    }
    if (member.match_index) {
        member.lag = last_index - std::min(last_index, *member.match_index);
    }
    if (heard_ns != 0) {
        member.last_contact_ms = std::max<std::int64_t>(steady_ns_ - heard_ns, 0) / 1'000'000;
    }
    return member;
}

void NodeHost::answer_status(const Replica& store, AskedPointer<GetStatus> asked, Failure failure) {
    asked->served.index = store.summary().applied_index();
    asked->served.revision = store.summary().revision();
    ClusterStatus& status = asked->answer = cluster_status(store, failure);
    const bool is_for_node = store.id() == ClusterMetadata::group();
    if (!is_for_node && asked->administrator && metadata_.core().leader_id() == 0) {
        // ClusterAccess would refuse this client's reads and writes.
        status.problems.add_unready(ProblemKind::no_leader,
                                    "The store default has no leader, so access can't be checked.");
    }
    // A confirmed read proves that the cluster works; otherwise it's what this node believes.
    const bool linearizable = asked->served.consistency != Consistency::local;
    const NodeProblem* const problem = status.problems.first_unready();
    status.ready = failure == Failure::none && (linearizable || status.ready) && problem == nullptr;
    status.not_ready_reason = problem != nullptr ? problem->detail : "";
    if (status.ready && linearizable && is_for_node) {
        node_health_.on_ready();
    }
    // "Not ready" is a valid answer to this question.
    const bool answered =
        failure == Failure::timeout || failure == Failure::no_leader || failure == Failure::stuck;
    answer(asked, answered ? Failure::none : failure);
}

// The gateways accept browser requests from pages that other members serve.
void NodeHost::note_addresses() {
    members_.addresses.on_change();
    std::vector<std::string> addresses = {options_.http_address};
    for (auto& [member, address] : members_.addresses.all()) {
        if (member != metadata_.self()) {
            addresses.push_back(std::move(address.http_address));
        }
    }
    node_.view.http_addresses.set(std::move(addresses));
}

}  // namespace cairn::server
