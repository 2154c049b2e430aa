// Faults: takes the status at its word. Once it shows a member as a voter, another one may go down.
#include <algorithm>

#include "tests/sim/faults.h"

namespace cairn::sim {

bool Faults::watch_status() {
    for (auto* const awaited : {&damaged_, &added_}) {
        for (auto next = awaited->begin(); next != awaited->end();) {
            const auto [id, old_disk_id] = *next++;
            if (newest_configuration().was_removed(id) && !newest_configuration().contains(id)) {
                awaited->erase(id);
            } else if (const SimNode* const witness = find_witness(id, old_disk_id)) {
                check_votes(id, *witness);
                world_.trace.sometimes(old_disk_id != 0 ? "damaged node repaired"
                                                        : "new voter shown");
                awaited->erase(id);
                if (world_.swarm.trusts_status && !stopped_ && strike(id, *witness)) {
                    return true;
                }
            }
        }
    }
    return false;
}

// Returns a node whose status shows the member as a voter. That status must not be older than the
// damage or the catalog.
const SimNode* Faults::find_witness(raft::NodeId id, std::uint64_t old_disk_id) const {
    SimNode& member = *nodes_.at(id);
    if (!member.is_running() || !newest_configuration().is_voter(id)) {
        return nullptr;
    }
    for (const auto& [other, node] : nodes_) {
        // The status ignores a lost store on purpose, so it says nothing about the votes there.
        if (!node->is_running() || node->has_lost_store() ||
            (other != id && (member.disk_id() == old_disk_id || !node->replica().leads()))) {
            continue;
        }
        const server::ClusterStatus status = node->status();
        // A learner may lack stores, so the manual and `cairn status` rely on the voters.
        const auto own = std::ranges::find(status.members, other, &server::MemberStatus::id);
        if (own != status.members.end() && !own->voter) {
            continue;
        }
        const auto shown = std::ranges::find(status.members, id, &server::MemberStatus::id);
        if (shown != status.members.end() && shown->voter && shown->disk_id == member.disk_id() &&
            status.applied_index != 0 &&
            world_.observer.reference().at(status.applied_index).catalog.get() ==
                &world_.observers.catalog()) {
            return member.awaits_repair() ? nullptr : node.get();
        }
    }
    return nullptr;
}

bool Faults::votes_in(const raft::Configuration& configuration, raft::NodeId id) const {
    const raft::Member* const member = configuration.detail(id);
    const SimNode& node = *nodes_.at(id);
    return configuration.is_voter(id) &&
           (member != nullptr && member->disk_id != 0 ? member->disk_id == node.disk_id()
                                                      : !node.has_joined());
}

void Faults::check_votes(raft::NodeId id, const SimNode& witness) const {
    for (const auto& [store, entry] : world_.observers.catalog().stores()) {
        const server::Replica* const replica = nodes_.at(id)->replica_of(store);
        const bool votes = votes_in(world_.observers.of(store).reference().configuration(), id) &&
                           (replica == nullptr || !replica->core().lacks_lost_entries());
        require(votes || !entry.is_published() || unwanted_.contains(id), "node ", witness.id(),
                " shows node ", id, " as a voter, which has no vote in store ", store);
    }
}

bool Faults::strike(raft::NodeId spared, const SimNode& witness) {
    std::vector<raft::NodeId> others;
    for (const server::MemberStatus& member : witness.status().members) {
        if (!member.voter || unwanted_.contains(member.id) || !nodes_.at(member.id)->is_running()) {
            return false;
        }
        others.push_back(member.id);
    }
    std::erase(others, spared);
    // The status says nothing about a store that is still being created.
    const auto is_published = [](const auto& each) { return each.second.is_published(); };
    const auto& catalog = world_.observers.catalog().stores();
    if (is_impaired() || others.size() < 2 || catalog.empty() ||
        !std::ranges::all_of(catalog, is_published)) {
        return false;
    }
    SimNode& node = *nodes_.at(random_.pick(others));
    world_.trace.sometimes("voter taken down on the status");
    aside_.insert(node.id());
    node.keep_down();
    node.crash(SimNode::End::killed);
    return true;
}

}  // namespace cairn::sim
