// Faults: disks are lost, and removed nodes return, as with --rejoin (see pod.h).
// The old disk may run again at any time until the node starts with the new one.
#include <algorithm>

#include "tests/sim/faults.h"

namespace cairn::sim {

void Faults::lose_disk() {
    SimNode* node = some_node();
    for (const auto& [id, each] : nodes_) {
        if (each->is_retired() && !newest_configuration().contains(id) && random_.chance(5000)) {
            node = each.get();
        }
    }
    if (node == nullptr || is_impaired() || (!node->is_retired() && !may_damage(node->id()))) {
        return;
    }
    const raft::NodeId id = node->id();
    const std::uint64_t disk_id = random_.next() | 1;
    world_.trace.note(id, "loses its disk");
    if (random_.chance(4000)) {
        newest_configuration().voters.size() > 4 ? remove_member() : add_member();
    }
    if (random_.chance(4000)) {
        random_.chance(5000) ? partition() : transfer();
    }
    node->keep_down();
    node->crash(SimNode::End::killed);
    rejoining_ = {.id = id, .disk_id = disk_id};
    world_.queue.after(some_while(), [this, disk_id] { request_rejoin(disk_id); });
    world_.queue.after(some_while() + 600 * ms, [this, disk_id] { run_old_disk(disk_id); });
}

void Faults::run_old_disk(std::uint64_t disk_id) {
    // The old disk could complete a pending removal, and then be lost as one of only two voters.
    const auto stays = [this](raft::NodeId id) { return !unwanted_.contains(id); };
    if (stopped_ || rejoining_.disk_id != disk_id ||
        std::ranges::count_if(newest_configuration().voters, stays) < 3) {
        return;
    }
    // Before the cluster lists retired disks, one whose repair it never saw would be admitted.
    SimNode& node = *nodes_.at(rejoining_.id);
    if (node.identity().replaced_disk_id != 0 && newest_configuration().retired_disks.empty()) {
        return;
    }
    node.start_on_old_disk();
    world_.trace.sometimes(rejoining_.is_admitted ? "replaced disk came back"
                                                  : "lost disk came back");
    world_.queue.after(some_while(), [this, disk_id] {
        if (rejoining_.disk_id == disk_id) {
            nodes_.at(rejoining_.id)->crash(SimNode::End::killed);
        }
    });
}

void Faults::request_rejoin(std::uint64_t disk_id) {
    if (rejoining_.disk_id != disk_id || rejoining_.is_admitted) {
        return;
    }
    world_.queue.after(500 * ms, [this, disk_id] { request_rejoin(disk_id); });
    auto request = make_asked(server::ChangeMember{.member = rejoining_.id,
                                                   .address = raft_address_of(rejoining_.id),
                                                   .sender = operator_token().id,
                                                   .disk_id = disk_id},
                              fsm::default_store_id);
    request->timeout_ms = 3000;
    request->on_done = [this, &asked = *request, disk_id] {
        const server::ClusterStatus& cluster = asked.answer.cluster;
        if (asked.failure != server::Failure::none || rejoining_.disk_id != disk_id ||
            rejoining_.is_admitted ||
            std::ranges::count(cluster.members, disk_id, &server::MemberStatus::disk_id) == 0) {
            return;
        }
        rejoining_.is_admitted = true;
        world_.queue.after(0, [this, disk_id] { run_old_disk(disk_id); });
        world_.queue.after(stopped_ ? 0 : some_while(),
                           [this, cluster] { finish_rejoin(cluster); });
    };
    if (SimNode* const node = some_node()) {
        (void)node->submit(std::move(request));
    }
}

void Faults::finish_rejoin(const server::ClusterStatus& cluster) {
    SimNode& node = *nodes_.at(rejoining_.id);
    std::vector<raft::NodeId> members(cluster.members.size());
    std::ranges::transform(cluster.members, members.begin(), &server::MemberStatus::id);
    raft::Identity identity = identity_of(node.id(), members, true);
    identity.disk_id = rejoining_.disk_id;
    identity.rejoins = cluster.rejoins;
    identity.replaced_disk_id = cluster.rejoins == 0 ? identity.disk_id : 0;
    world_.trace.sometimes(node.is_retired() ? "removed node rejoined" : "wiped node rejoined");
    damaged_[node.id()] = node.disk_id();
    rejoining_ = {};
    node.start_on_empty_disk(identity);
}

}  // namespace cairn::sim
