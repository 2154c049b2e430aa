#include "server/store/lineage.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <spdlog/spdlog.h>

#include "server/store/snapshot/new_cluster.h"

namespace cairn::server {

namespace {

// A member that is refused tries again at least every second.
constexpr std::int64_t claim_lasts_ns = 5'000'000'000;

// Whether the other members are a quorum.
bool has_quorum_without(const raft::Core& core, const std::vector<raft::NodeId>& ids) {
    return raft::has_quorum(core.configuration(), [&](raft::NodeId id) {
        return std::ranges::find(ids, id) == ids.end();
    });
}

}  // namespace

Lineage::Lineage(raft::Node& node, const raft::Transport& transport, LineageOptions options)
    : node_(node), transport_(transport), options_(options) {}

void Lineage::turn(std::int64_t steady_ns) {
    const raft::Core& core = node_.core();
    if (core.configuration().founding_id != 0 || options_.founding_id == 0 ||
        core.may_change_configuration() != raft::ChangeError::none) {
        return;
    }
    raft::Configuration next = core.configuration();
    next.founding_id = options_.founding_id;
    (void)node_.change_configuration(next, steady_ns);  // or in the next turn
}

void Lineage::tick(std::int64_t steady_ns, std::int64_t utc_ns) {
    if (node_.core().may_leap()) {
        node_.set_leap_index(leap_index(node_.core().configuration().inherited_index, utc_ns));
    }
    if (!is_claimed_until_restart_ && steady_ns - claimed_ns_ >= claim_lasts_ns) {
        claimed_by_ = 0;
    }
    if (!may_lead()) {
        node_.resign();
    }
}

void Lineage::on_claimed(raft::NodeId by, raft::ClaimDuration duration, std::int64_t steady_ns) {
    claimed_by_ = by;
    is_claimed_until_restart_ |= duration == raft::ClaimDuration::until_restart;
    claimed_ns_ = steady_ns;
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
    if (claimed_by_ != 0) {
        return fmt::format(
            "Node {} is in a cluster that knows this node with a different data directory. So this "
            "node has started a second cluster, which it doesn't serve. To return to the first "
            "cluster, set this data aside, and start the node with --rejoin --wait-for-init and "
            "--join. To keep the second one, stop the first or remove this member from it{}.",
            claimed_by_, is_claimed_until_restart_ ? ", and then restart this node" : "");
    }
    const std::vector<raft::PeerStatus> peers = transport_.peers();
    const std::string text =
        node_.core().leader_id() == 0 ? survivors_refusal(peers) : std::string();
    return text.empty() ? rejection(peers) : text;
}

std::string Lineage::survivors_refusal(const std::vector<raft::PeerStatus>& peers) const {
    const raft::Core& core = node_.core();
    std::vector<raft::NodeId> strangers;
    for (const raft::PeerStatus& peer : peers) {
        if (peer.has_other_data) {
            strangers.push_back(peer.id);
        }
    }
    std::string cause;
    if (!strangers.empty() && !has_quorum_without(core, strangers)) {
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
           " This node keeps its data and doesn't join that cluster. To continue with this data, "
           "stop all nodes and run cairn recover here. To discard this data, remove this member "
           "from the other cluster and add a node with a new id.";
}

// By the leader, or by so many that there can be none.
std::string Lineage::rejection(const std::vector<raft::PeerStatus>& peers) const {
    const raft::NodeId leader = node_.core().leader_id();
    std::vector<raft::NodeId> rejecting;
    for (const raft::PeerStatus& peer : peers) {
        if (peer.rejection.empty() || (leader != 0 && peer.id != leader)) {
            continue;
        }
        rejecting.push_back(peer.id);
        if (leader != 0 || !has_quorum_without(node_.core(), rejecting)) {
            return fmt::format("Node {} rejects this node: {}.", peer.id, peer.rejection);
        }
    }
    return {};
}

bool Lineage::report(std::string_view log_prefix) {
    const std::string text = refusal();
    if (!text.empty() && text != reported_) {
        spdlog::error("{}{}", log_prefix, text);
    }
    if (!text.empty() || node_.core().leader_id() != 0) {
        reported_ = text;
    }
    const std::uint64_t losses = node_.core().statistics().lost_acknowledgements;
    if (std::exchange(reported_losses_, losses) != losses) {
        spdlog::warn(
            "{}a member has lost log entries that it had acknowledged, and gets them again; it "
            "runs on an old copy of its data, or its disk loses writes",
            log_prefix);
    }
    return !text.empty();
}

}  // namespace cairn::server
