#include "server/node/node_health.h"

#include <algorithm>
#include <string>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

namespace cairn::server {
namespace {

constexpr std::uint64_t lag_entries_max = 10'000;

std::string stores_text(std::uint64_t count) {
    return fmt::format("{} store{}", count, count == 1 ? "" : "s");
}

}  // namespace

NodeHealth::NodeHealth(const NodeContext& node, const StoreHealth& stores, const DiskMonitor& disk,
                       const LinkProbe& links, const NodeMembers& members, std::int64_t now_ns)
    : node_(node),
      stores_(stores),
      disk_(disk),
      links_(links),
      members_(members),
      started_ns_(now_ns),
      now_ns_(now_ns) {}

void NodeHealth::tick(std::int64_t now_ns) {
    now_ns_ = now_ns;
    have_stores_caught_up_ = have_stores_caught_up_ || stores_.have_all_caught_up();
    const raft::Configuration& configuration = node_.metadata.core().configuration();
    std::vector<raft::NodeId> peers = configuration.members();
    std::erase(peers, node_.metadata.self());
    has_peers_ = !peers.empty();
    // Load balancers and endpoint lists rarely include a learner.
    has_ready_peer_ = std::ranges::any_of(
        peers, [&](raft::NodeId id) { return configuration.is_voter(id) && may_be_ready(id); });
    node_.view.has_ready_peer.store(has_ready_peer_, std::memory_order_relaxed);
    has_unheard_link_ =
        std::ranges::any_of(peers, [this](raft::NodeId id) { return is_unheard_by(id); });
    node_.view.has_unheard_link.store(has_unheard_link_, std::memory_order_relaxed);
    // If no other node is better, a read may as well wait here.
    NodeProblems disk;
    add_disk_faults(disk);
    node_.state.disk_fault = has_ready_peer_ && !disk.all().empty() ? disk.all()[0].detail : "";
}

bool NodeHealth::may_be_ready(raft::NodeId member) const {
    const LinkProbe::Report* const report = links_.report_of(member, now_ns_);
    return report == nullptr
               ? has_just_started()
               : !report->is_unready && members_.disks.state_of(member) != v1::DiskReport::FULL;
}

bool NodeHealth::is_unheard_by(raft::NodeId member) const {
    const LinkProbe::Link* const link = links_.link(member);
    return link != nullptr && LinkProbe::is_unheard(*link);
}

// The node first becomes ready when all stores have caught up, so that a rolling upgrade waits for
// them. After that, one lagging store must not make it unready for the others. Only a confirmed
// read shows that this node knows all stores.
NodeProblems NodeHealth::problems(const Replica& store, Failure confirmation) const {
    return list(store, confirmation,
                store.id() == ClusterMetadata::group() && !has_been_ready_ &&
                    !stores_.have_all_caught_up());
}

bool NodeHealth::is_surely_unready(const Replica& store) const {
    NodeProblems faults;
    add_own_faults(store, faults);
    return faults.first_unready() != nullptr;
}

// The report must not depend on those of the others, or sick nodes would take turns at being ready.
void NodeHealth::describe(LinkProbe::Report& report) const {
    const NodeProblems own = list(*node_.stores.replica_of(ClusterMetadata::group()), Failure::none,
                                  !have_stores_caught_up_);
    report.problem_bits = own.kind_bits();
    report.is_unready = own.first_unready() != nullptr || own.has(ProblemKind::audit_log_failed);
}

NodeProblems NodeHealth::list(const Replica& store, Failure confirmation,
                              bool is_catching_up) const {
    NodeProblems problems;
    add_own_faults(store, problems);
    add_leader_and_tokens(store, confirmation, problems);
    const NodeProblems of_process = node_.options.process_problems();
    for (NodeProblem problem : of_process.all()) {
        // A node without its audit log still serves reads, and a load balancer must not lose the
        // last nodes that do.
        problem.makes_unready = problem.makes_unready && (has_ready_peer_ || !has_peers_);
        problems.add(std::move(problem));
    }
    if (disk_.is_only_in_memory()) {
        problems.add_warning(ProblemKind::only_in_memory);
    }
    if (store.id() == ClusterMetadata::group()) {
        add_other_stores(is_catching_up, problems);
    } else if (store.disk_history().status().short_ns) {
        problems.add_warning(ProblemKind::history_short);
    }
    add_unreachable_members(problems);
    return problems;
}

void NodeHealth::add_own_faults(const Replica& store, NodeProblems& problems) const {
    if (std::string refusal = store.lineage().refusal(); !refusal.empty()) {
        problems.add_unready(ProblemKind::cluster_mismatch, std::move(refusal));
    }
    if (store.is_damaged()) {
        problems.add_unready(ProblemKind::store_damaged, std::string(store_is_damaged));
    }
    if (store.state().is_discarded()) {
        problems.add_unready(ProblemKind::catching_up, "This node is loading a snapshot.");
    }
    add_disk_faults(problems);
    if (store.versions().has_old_data()) {
        problems.add_unready(ProblemKind::old_data);
    }
    if (is_unheard(store)) {
        problems.add_unready(ProblemKind::no_leader);
    }
}

// A write that waits for space also counts as stalled, but space is what the operator must provide.
void NodeHealth::add_disk_faults(NodeProblems& problems) const {
    if (node_.storage.is_full()) {
        problems.add_unready(ProblemKind::disk_full);
    } else if (disk_.is_stalled()) {
        problems.add_unready(ProblemKind::disk_stalled);
    }
    if (disk_.is_failing()) {
        problems.add_warning(ProblemKind::disk_failing);
    }
}

void NodeHealth::add_leader_and_tokens(const Replica& store, Failure confirmation,
                                       NodeProblems& problems) const {
    if (confirmation == Failure::timeout) {
        problems.add_unready(ProblemKind::no_leader, "The leader didn't respond in time.");
    } else if (confirmation == Failure::no_leader) {
        problems.add_unready(ProblemKind::no_leader);
    } else if (confirmation == Failure::stuck || store.reads().is_refusing()) {
        problems.add_unready(ProblemKind::behind, stuck_text(node_.state.disk_fault));
    }
    if (store.summary().is_suspended()) {
        problems.add_unready(ProblemKind::store_suspended);
    }
    const TokenKeeper& tokens = store.tokens();
    if (!tokens.visible() && tokens.is_operator_token_revoked()) {
        problems.add_unready(ProblemKind::admin_token_revoked);
    } else if (!tokens.visible()) {
        problems.add_unready(ProblemKind::catching_up,
                             "This node doesn't know the cluster's access tokens yet.");
    } else if (tokens.awaits_operator_token()) {
        problems.add_unready(ProblemKind::catching_up,
                             "This node is still adding the token in --admin-token-file.");
    }
    if (store.core().leader_id() == 0) {
        problems.add_unready(ProblemKind::no_leader);
    }
}

// A quiescent store has a leader, is intact and is up to date, so it needs no visit.
void NodeHealth::add_other_stores(bool is_catching_up, NodeProblems& problems) const {
    std::uint64_t leaderless = 0;
    for (const auto& [id, store] : node_.stores.awake()) {
        const Replica& replica = *store->replica();
        if (!store->visible) {
            continue;
        }
        if (replica.core().leader_id() == 0 && replica.core().foreign_leader() != 0) {
            problems.add_unready(
                ProblemKind::cluster_mismatch,
                "Store " + store->visible->name + ": " + replica.lineage().refusal());
        }
        if (replica.is_damaged()) {
            problems.add_warning(ProblemKind::store_damaged);
        }
        if (replica.versions().has_old_data()) {
            problems.add({.kind = ProblemKind::old_data, .makes_unready = is_catching_up});
        }
        leaderless += stores_.fails_to_elect(replica) ? 1 : 0;
    }
    if (is_catching_up && !problems.has(ProblemKind::old_data)) {
        problems.add_unready(ProblemKind::catching_up);
    } else if (node_.metadata.is_new()) {
        problems.add_unready(ProblemKind::catching_up, "The new cluster is setting its limits.");
    }
    if (leaderless > 0) {
        problems.add_warning(ProblemKind::store_no_leader,
                             "This node knows no leader of " + stores_text(leaderless) + ".");
    }
    if (const std::uint64_t count = node_.state.used.short_histories; count > 0) {
        problems.add_warning(
            ProblemKind::history_short,
            "This node lacks the space for the recent history of " + stores_text(count) + ".");
    }
    if (lag_entries() > lag_entries_max) {
        problems.add_warning(ProblemKind::behind);
    }
}

void NodeHealth::add_unreachable_members(NodeProblems& problems) const {
    std::vector<raft::NodeId> members = node_.metadata.core().configuration().members();
    std::erase_if(members, [this](raft::NodeId member) {
        const LinkProbe::Link* const link = links_.link(member);
        return link == nullptr || !LinkProbe::is_broken(*link, now_ns_);
    });
    if (!members.empty()) {
        problems.add_warning(ProblemKind::member_unreachable,
                             fmt::format("This node and node{} {} can't reach each other.",
                                         members.size() == 1 ? "" : "s", fmt::join(members, ", ")));
    }
}

std::uint64_t NodeHealth::lag_entries() const {
    std::uint64_t lag = 0;
    for (const auto& [id, store] : node_.stores.awake()) {
        // A store that is being restored begins with a leap of its index, and has no clients yet.
        if (store->visible || id == ClusterMetadata::group()) {
            lag = std::max(lag, store->replica()->reads().lag_entries());
        }
    }
    return lag;
}

}  // namespace cairn::server
