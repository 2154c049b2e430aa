#include "server/node/lineage.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/spdlog.h>

#include "server/node/new_cluster.h"

namespace cairn::server {

Lineage::Lineage(raft::Node& node, const raft::Transport& transport, LineageOptions options)
    : node_(node), transport_(transport), options_(std::move(options)) {}

void Lineage::turn(fsm::Version version, std::int64_t steady_ns) {
    if (node_.core().configuration().founding_id == 0) {
        found(version, steady_ns);
        return;
    }
    const raft::CommittedEntry now = committed();
    const bool is_due =
        now.term != saved_.term || steady_ns - saved_ns_ >= options_.save_interval_ns;
    if (now.index > saved_.index && is_due) {
        saved_ = now;
        saved_ns_ = steady_ns;
        options_.save_committed(now);
    }
}

// Only this release and later ones restore clusters that way, so those needn't wait for the
// version.
void Lineage::found(fsm::Version version, std::int64_t steady_ns) {
    const raft::Core& core = node_.core();
    const bool all_can_read =
        version >= founding_version || core.configuration().inherited_index != 0;
    if (options_.founding_id == 0 || !all_can_read ||
        core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    raft::Configuration next = core.configuration();
    next.founding_id = options_.founding_id;
    (void)node_.change_configuration(next, steady_ns);  // or in the next turn
}

void Lineage::tick(std::int64_t utc_ns) {
    if (node_.core().may_leap()) {
        node_.set_leap_index(leap_index(node_.core().configuration().inherited_index, utc_ns));
    }
}

raft::CommittedEntry Lineage::committed() const {
    const raft::Core& core = node_.core();
    const raft::Index index = std::min(core.commit_index(), core.log().stable_index());
    if (core.configurations().at(index).founding_id == 0) {
        return {};
    }
    return {index, core.log().position_at(index).term};
}

std::string Lineage::refusal() const {
    const raft::Core& core = node_.core();
    if (core.leader_id() != 0) {
        return {};
    }
    std::vector<raft::NodeId> strangers;
    for (const raft::PeerStatus& peer : transport_.peers()) {
        if (peer.has_other_data) {
            strangers.push_back(peer.id);
        }
    }
    const bool has_quorum = raft::has_quorum(core.configuration(), [&](raft::NodeId id) {
        return std::ranges::find(strangers, id) == strangers.end();
    });
    std::string cause;
    if (!strangers.empty() && !has_quorum) {
        std::ranges::sort(strangers);
        cause = fmt::format(
            "The data of node{} {} was deleted or replaced, so this cluster has lost its majority, "
            "and a different cluster may run there.",
            strangers.size() == 1 ? "" : "s", fmt::join(strangers, ", "));
    } else if (core.foreign_leader() != 0) {
        cause = fmt::format(
            "Node {} leads a cluster with a different history: the data of a majority was deleted, "
            "restored or replaced with an old copy.",
            core.foreign_leader());
    } else {
        return {};
    }
    return cause +
           " This node keeps its data and doesn't join that cluster. To continue with this node's "
           "data, stop all nodes and run cairn recover here. To give it up, remove this member "
           "from "
           "the other cluster and add a node with a new id.";
}

void Lineage::report() {
    std::string text = refusal();
    if (!text.empty() && text != reported_) {
        spdlog::error("{}", text);
    }
    if (!text.empty() || node_.core().leader_id() != 0) {
        reported_ = std::move(text);
    }
}

}  // namespace cairn::server
