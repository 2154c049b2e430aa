#include "server/lifecycle/lifecycle.h"

#include <algorithm>
#include <set>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "raft/core/invariant.h"

namespace cairn::server {

namespace {

// An ordinary first start ends within this time. Until then, the node probes more often.
constexpr std::int64_t first_start_ns = 2 * ns_per_s;
constexpr std::int64_t first_probe_pause_ns = 20 * ns_per_ms;
constexpr std::int64_t probe_pause_ns = 100 * ns_per_ms;
constexpr std::int64_t join_pause_ns = 500 * ns_per_ms;
// Members that aren't in --initial-cluster get this time to connect before a cluster is created.
constexpr std::int64_t bootstrap_delay_ns = 1500 * ns_per_ms;
// Members on the same machine fail to connect at once, and try again within 200 ms.
constexpr std::int64_t local_bootstrap_delay_ns = 250 * ns_per_ms;
// They need longer if they have to find this node's new address through a DNS cache.
constexpr std::int64_t dns_bootstrap_delay_ns = 10 * ns_per_s;
// `cairn init` repeats its request while it waits, so none outlives the command for long.
constexpr std::int64_t init_lasts_ns = 5 * ns_per_s;
constexpr std::size_t probe_targets_max = 128;
constexpr std::size_t shown_obstacles_max = 3;

bool is_transition(NodePhase from, NodePhase to) {
    using enum NodePhase;
    switch (to) {
        case joining:
            return from == empty || from == refused;
        case member:
            return from == empty || from == joining;
        case repairing:
            return from == member;
        case removed:
            return from == empty;
        case refused:
            return from != removed;
        case empty:
            break;
    }
    return false;
}

// Returns the founders, members and former members. A recovery counts the other members as removed.
std::set<raft::NodeId> ids_ever_known(const raft::Identity& identity,
                                      const raft::Configuration& newest) {
    const std::vector<raft::NodeId> members = newest.members();
    std::set<raft::NodeId> ids(members.begin(), members.end());
    ids.insert(newest.removed.begin(), newest.removed.end());
    for (const auto* const known : {&identity.founders, &identity.members}) {
        for (const auto& [id, address] : *known) {
            ids.insert(id);
        }
    }
    return ids;
}

}  // namespace

InitialCluster members_of(const std::vector<std::pair<raft::NodeId, std::string>>& stored) {
    InitialCluster members;
    for (const auto& [id, text] : stored) {
        if (const Expected<Address> address = parse_address(text, PortZero::refused)) {
            members.push_back({id, *address});
        }
    }
    return members;
}

// A request to create the cluster names the disk id, so a later process ignores it.
std::optional<raft::HelloReply> Presence::reply_to(const raft::Hello& hello, Inbox& inbox) const {
    if (!hello.is_probe) {
        if (hello.to == node_id && hello.founding_id != 0) {
            inbox.caller = hello;
        }
        return std::nullopt;
    }
    raft::HelloReply reply{raft::HandshakeReason::wrong_node, {}, {}};
    if (offered_cluster_id == 0) {
        reply.text = "it isn't a member either, and won't create a cluster; its log says why";
    } else if (offered_cluster_id != hello.cluster_id) {
        reply.text = "it has another --initial-cluster";
    } else {
        reply.empty_node = node_id;
        reply.empty_disk_id = disk_id;
        reply.waits_for_init = waits_for_init;
        inbox.is_told_to_create = inbox.is_told_to_create || hello.expected_disk_id == disk_id;
    }
    return reply;
}

Lifecycle::Lifecycle(LifeSettings settings, std::optional<raft::Identity> disk, std::int64_t now_ns)
    : settings_(std::move(settings)),
      disk_(std::move(disk)),
      started_ns_(now_ns),
      waits_for_init_(settings_.waits_for_init) {
    add_targets(settings_.listed);
    if (disk_) {
        add_targets(members_of(disk_->members));
    }
}

void Lifecycle::enter(NodePhase phase) {
    RAFT_ASSERT(phase == phase_ || is_transition(phase_, phase));
    phase_ = phase;
}

LifeStep Lifecycle::start(const std::optional<Retirement>& retirement) {
    if (const auto objection = disk_ ? objection_to_disk() : std::nullopt) {
        return refuse(2, "--data-dir: " + settings_.data_dir + *objection);
    }
    if (retirement && retirement->had_leader && !retirement->is_replaced) {
        // If the node exited, its supervisor would restart it, which would undo the removal.
        enter(NodePhase::removed);
        status_ = "It was removed from the cluster. Stop it, or restart it to rejoin.";
        init_ = InitState::exists;
        return {LifeStep::Action::idle};
    }
    if (retirement) {
        retirement_ = *retirement;
        // No member could confirm a directory that was made for another cluster id.
        if (retirement_.is_blank) {
            disk_.reset();
        }
        enter(NodePhase::joining);
        return {LifeStep::Action::survey};
    }
    if (disk_) {
        enter(NodePhase::member);
        return {LifeStep::Action::run};
    }
    if (settings_.rejoins) {
        return {LifeStep::Action::survey};
    }
    if (!is_initial_member()) {
        add_member(settings_.join);
        return apply_or_survey();
    }
    if (!settings_.has_own_address) {
        return create();
    }
    is_starting_ = true;
    return {LifeStep::Action::survey};
}

// The data directory takes precedence over the settings, unless they are for another node or
// cluster. A list may share only later members with the data: after a restore or a recovery, this
// node is the only founder, and it can move. A node that joined later may have no member in common
// with its --initial-cluster any more. It counts as a copy from another cluster only if its own
// address has changed, too.
std::optional<std::string> Lifecycle::objection_to_disk() const {
    RAFT_ASSERT(disk_.has_value());
    if (disk_->node_id != settings_.id) {
        return fmt::format(
            " belongs to node {}, not to node {}; set --id to the same node or choose another "
            "directory",
            disk_->node_id, settings_.id);
    }
    const auto is_other = [this](const InitialCluster& stored) {
        return !settings_.listed.empty() && !have_common_member(stored, settings_.listed);
    };
    const InitialCluster founders = members_of(disk_->founders);
    const InitialCluster members = members_of(disk_->members);
    const bool has_moved =
        std::ranges::count(disk_->members, std::pair(settings_.id, settings_.raft_address)) == 0;
    const bool is_copy =
        is_other(members) && has_moved && settings_.cluster_id != disk_->cluster_id;
    const bool is_other_founder = is_other(members) && !founders.empty() && is_initial_member();
    if (!is_other(founders) || (!is_copy && !is_other_founder)) {
        return std::nullopt;
    }
    return " belongs to another cluster, " +
           initial_cluster_text(founders.empty() ? members : founders) +
           "; choose another directory or correct --initial-cluster; if all nodes have "
           "moved, run cairn recover --raft NEW_ADDRESS on one of them, and start the "
           "others with --rejoin --wait-for-init and empty data directories";
}

// A node that starts empty needs a majority of others to be added again.
LifeStep Lifecycle::on_damage(const std::string& reason) {
    RAFT_ASSERT(phase_ == NodePhase::member && disk_.has_value());
    const auto others = std::ranges::count_if(
        disk_->members, [this](const auto& member) { return member.first != settings_.id; });
    if (others < 2) {
        return refuse(1, reason);
    }
    enter(NodePhase::repairing);
    return {LifeStep::Action::set_aside};
}

// The settings can't change the cluster of a node that has data. If that would leave the operator
// with several clusters in place of the one that the settings describe, the node doesn't start. At
// most one cluster can have a majority of a list.
LifeStep Lifecycle::on_open(const raft::Identity& identity, const raft::Configuration& newest) {
    RAFT_ASSERT(phase_ == NodePhase::member || phase_ == NodePhase::repairing);
    if (identity.joined) {
        return {LifeStep::Action::run};
    }
    const std::set<raft::NodeId> known = ids_ever_known(identity, newest);
    const std::string has_data = settings_.data_dir + " has the data of the cluster " +
                                 initial_cluster_text(members_of(identity.members));
    if (!has_member(settings_.listed, settings_.id)) {
        return settings_.join.empty() || known.size() != 1
                   ? LifeStep{LifeStep::Action::run}
                   : refuse(2, "--join: " + has_data +
                                   ", which was started on its own and can't merge with another; "
                                   "to join, use an empty data directory; to stay alone, remove "
                                   "--join");
    }
    const auto known_count = std::ranges::count_if(
        settings_.listed, [&](const InitialMember& each) { return known.contains(each.id); });
    if (2 * known_count <= std::ssize(settings_.listed)) {
        return refuse(2, "--initial-cluster: " + has_data +
                             ", which was created without the other nodes of this list; to keep "
                             "the data, remove --initial-cluster and start the other nodes with "
                             "--join; to form a new cluster, give every node an empty data "
                             "directory, or restore a backup on each with this list");
    }
    const InitialCluster founders = members_of(identity.founders);
    if (founders == settings_.listed || !have_common_member(founders, settings_.listed)) {
        return {LifeStep::Action::run};
    }
    return {
        .action = LifeStep::Action::run,
        .reason = fmt::format("ignoring --initial-cluster: {} was created with another list, {}",
                              settings_.data_dir, initial_cluster_text(founders))};
}

LifeStep Lifecycle::refuse(int exit_status, std::string reason) {
    enter(NodePhase::refused);
    return {
        .action = LifeStep::Action::exit, .exit_status = exit_status, .reason = std::move(reason)};
}

// ---- looking for the cluster

void Lifecycle::add_targets(const InitialCluster& members) {
    for (const InitialMember& member : members) {
        if (member.id != settings_.id && std::ranges::count(targets_, member) == 0 &&
            targets_.size() < probe_targets_max) {
            targets_.push_back(member);
        }
    }
}

std::vector<PeerProbe> Lifecycle::probes() const {
    raft::Hello hello;
    hello.is_probe = true;
    hello.from = settings_.id;
    hello.raft_address = settings_.raft_address;
    hello.cluster_id = settings_.cluster_id;
    if (disk_) {
        hello.cluster_id = disk_->cluster_id;
        hello.disk_id = disk_->disk_id;
        hello.rejoins = disk_->rejoins;
        hello.founding_id = retirement_.founding_id;
        hello.disk = retirement_.disk;
    }
    std::vector<PeerProbe> probes;
    for (const InitialMember& target : targets_) {
        hello.to = target.id;
        hello.expected_disk_id = orders_.contains(target.id) ? orders_.at(target.id) : 0;
        probes.push_back({target, hello});
    }
    return probes;
}

// After the first sign of a cluster, this process never creates one.
void Lifecycle::add_member(const std::string& http_address) {
    enter(NodePhase::joining);
    if (std::ranges::count(members_, http_address) == 0) {
        members_.push_back(http_address);
    }
}

void Lifecycle::read_probe(const PeerProbe& probe) {
    std::string obstacle = probe.failure;
    if (const std::optional<raft::HelloReply>& reply = probe.reply;
        reply && reply->empty_node == probe.target.id) {
        waits_for_init_ = waits_for_init_ || reply->waits_for_init;
        obstacle = phase_ == NodePhase::empty ? "" : "it is empty";
    } else if (reply && reply->empty_node != 0) {
        obstacle = fmt::format("this address belongs to node {}", reply->empty_node);
    } else if (reply && reply->http_address.empty()) {
        obstacle =
            reply->text.empty()
                ? "it is starting, knows an existing cluster, or has another --initial-cluster"
                : reply->text;
    } else if (reply && disk_ && reply->is_retired == false) {
        enter(members_.empty() ? NodePhase::refused : phase_);
        obstacle = "it has no record of this data directory";
    } else if (reply) {
        add_member(reply->http_address);
    }
    if (!obstacle.empty()) {
        awaited_nodes_.push_back(probe.target.id);
        obstacles_.push_back(
            fmt::format("Node {} at {}: {}.", probe.target.id, probe.target.raft.text(), obstacle));
    }
}

// An address can pass from one cluster to another, so a call alone is no reason to join. The id of
// the caller's cluster must be the one that this node's settings or data give.
void Lifecycle::read_caller() {
    RAFT_ASSERT(caller_.has_value());
    enter(phase_ == NodePhase::empty ? NodePhase::joining : phase_);
    const bool is_own = caller_->cluster_id == (disk_ ? disk_->cluster_id : settings_.cluster_id);
    if (is_own && settings_.trusts_callers) {
        add_targets(members_of({{caller_->from, caller_->raft_address}}));
    } else if (members_.empty() && (!is_own || settings_.join.empty())) {
        obstacles_.insert(
            obstacles_.begin(),
            fmt::format("Node {} at {} counts this node as a member of its cluster. Set --join to "
                        "the HTTP address of a member to join that cluster. If this node doesn't "
                        "belong there, remove member {} from it or choose another Raft address, "
                        "and restart this node.",
                        caller_->from, caller_->raft_address, settings_.id));
    }
}

void Lifecycle::read_survey(const Survey& survey) {
    obstacles_.clear();
    awaited_nodes_.clear();
    best_reply_.reset();
    for (const PeerProbe& probe : survey.probes) {
        read_probe(probe);
    }
    const bool is_being_created = std::ranges::any_of(survey.probes, [](const PeerProbe& probe) {
        return probe.reply && probe.reply->empty_node != 0 && !probe.reply->http_address.empty();
    });
    // The node gives up its old data only after a probed member has confirmed that.
    const bool may_apply = !disk_ || !members_.empty();
    const JoinStatus& join = survey.join;
    if (join.kind == JoinStatus::Kind::cluster) {
        add_targets(join.members);
        if (may_apply) {
            add_member(settings_.join);
            std::iter_swap(members_.begin(), std::ranges::find(members_, settings_.join));
        }
    } else if (join.kind == JoinStatus::Kind::starting && !is_being_created) {
        obstacles_.emplace_back("--join: the node at this address is not ready.");
    } else if (!join.failure.empty() && (join.kind == JoinStatus::Kind::unclear ||
                                         phase_ != NodePhase::empty || settings_.listed.empty())) {
        obstacles_.push_back("--join: " + join.failure + ".");
    }
    caller_ = survey.inbox.caller ? survey.inbox.caller : caller_;
    if (caller_) {
        read_caller();
    }
    if (phase_ != NodePhase::empty || obstacles_.size() > awaited_nodes_.size()) {
        awaited_nodes_.clear();
    }
}

LifeStep Lifecycle::on_survey(const Survey& survey, std::int64_t now_ns) {
    listens_since_ns_ = listens_since_ns_.value_or(now_ns);
    is_starting_ = is_starting_ && now_ns - *listens_since_ns_ < first_start_ns;
    // The others can elect a leader before this node has seen that all of them are empty.
    const bool is_awaited = std::ranges::any_of(survey.probes, [](const PeerProbe& probe) {
        return probe.reply && probe.reply->awaits_founder;
    });
    if (is_awaited && !disk_ && is_initial_member()) {
        return create();
    }
    read_survey(survey);
    const bool are_all_empty = phase_ == NodePhase::empty && obstacles_.empty();
    init_ = disk_ || !members_.empty() ? InitState::exists
            : are_all_empty            ? InitState::empty
                                       : InitState::blocked;
    if (!settings_.rejoins) {
        members_.clear();  // only the operator knows whether this node may replace a member
    }
    return may_create(survey, now_ns) && is_initial_member() ? create() : apply_or_survey();
}

// ---- creating the cluster

// Whether the members of an earlier cluster have had the time to call. With --rejoin, lost disks
// are routine, so the node waits longer.
bool Lifecycle::has_listened(std::int64_t now_ns) const {
    RAFT_ASSERT(listens_since_ns_.has_value() && all_empty_since_ns_.has_value());
    if (settings_.rejoins) {
        const bool uses_dns = std::ranges::any_of(targets_, [](const InitialMember& target) {
            return !target.raft.is_ip() && !target.raft.is_loopback();
        });
        return now_ns - *all_empty_since_ns_ >=
               (uses_dns ? dns_bootstrap_delay_ns : bootstrap_delay_ns);
    }
    const bool is_local =
        std::ranges::all_of(settings_.initial_members,
                            [](const InitialMember& member) { return member.raft.is_loopback(); });
    return now_ns - *listens_since_ns_ >=
           (is_local ? local_bootstrap_delay_ns : bootstrap_delay_ns);
}

// The node that has the operator's request first passes it on, so that a repeated request still
// finds a node that waits.
bool Lifecycle::may_create(const Survey& survey, std::int64_t now_ns) {
    const auto sent_orders = std::exchange(orders_, {});
    init_until_ns_ = survey.inbox.is_init_requested ? now_ns + init_lasts_ns : init_until_ns_;
    if (survey.inbox.is_told_to_create || init_ != InitState::empty) {
        return survey.inbox.is_told_to_create && phase_ == NodePhase::empty;
    }
    all_empty_since_ns_ = all_empty_since_ns_.value_or(now_ns);
    if (now_ns < init_until_ns_ && now_ns - started_ns_ >= bootstrap_delay_ns) {
        for (const PeerProbe& probe : survey.probes) {
            if (probe.reply && probe.reply->empty_disk_id != 0) {
                orders_[probe.target.id] = probe.reply->empty_disk_id;
            }
        }
        return std::ranges::includes(sent_orders, orders_);
    }
    return !waits_for_init_ && has_listened(now_ns);
}

LifeStep Lifecycle::create() {
    RAFT_ASSERT(!disk_);
    raft::Identity identity{
        .cluster_id = settings_.cluster_id, .node_id = settings_.id, .disk_id = settings_.disk_id};
    for (const InitialMember& member : settings_.initial_members) {
        identity.founders.emplace_back(member.id, member.raft.text());
    }
    identity.members = identity.founders;
    enter(NodePhase::member);
    disk_ = identity;
    return {.action = LifeStep::Action::run, .identity = std::move(identity)};
}

// ---- joining

LifeStep Lifecycle::on_admission(const AdmissionReply& reply, std::int64_t now_ns) {
    using Kind = AdmissionReply::Kind;
    RAFT_ASSERT(phase_ == NodePhase::joining && !members_.empty());
    if (reply.kind == Kind::admitted) {
        enter(NodePhase::member);
        disk_ = reply.identity;
        return {.action = LifeStep::Action::run, .identity = reply.identity};
    }
    const std::string failure =
        fmt::format("can't {} the cluster at {}: {}", settings_.rejoins ? "rejoin" : "join",
                    members_.front(), reply.reason);
    if (reply.kind == Kind::unauthorized) {
        return refuse(2, failure + " Set --admin-token-file to the token of an administrator.");
    }
    if (!settings_.rejoins) {
        if (reply.kind == Kind::rejected || now_ns + join_pause_ns - started_ns_ >= join_ns_max) {
            return refuse(reply.kind == Kind::rejected ? 2 : 1, failure);
        }
        status_ =
            fmt::format("It can't join the cluster at {} yet: {}", settings_.join, reply.reason);
        return {
            .action = LifeStep::Action::apply, .pause_ns = join_pause_ns, .member = settings_.join};
    }
    if (!best_reply_ || reply.kind > best_reply_->kind) {
        best_reply_ = {reply.kind, members_.front() + ": " + reply.reason};
    }
    members_.erase(members_.begin());
    return apply_or_survey();
}

LifeStep Lifecycle::apply_or_survey() {
    if (!members_.empty()) {
        // The obstacles of the last survey stay in the status while the goal is the same.
        status_ = std::exchange(status_phase_, phase_) == phase_ ? status_ : goal();
        return {.action = LifeStep::Action::apply, .member = members_.front()};
    }
    obstacles_.resize(std::min(obstacles_.size(), shown_obstacles_max));
    if (best_reply_) {
        obstacles_ = {best_reply_->reason};
    }
    // After any other reply the cluster may have a leader, and a recovery would split it.
    if (best_reply_ && best_reply_->kind == AdmissionReply::Kind::no_majority) {
        obstacles_.emplace_back(
            "If most nodes have lost their data, run cairn recover on a node that still has it, or "
            "restore a backup.");
    }
    status_phase_ = phase_;
    status_ =
        fmt::format("{}{}{}", goal(), obstacles_.empty() ? "" : " ", fmt::join(obstacles_, " "));
    return {LifeStep::Action::survey, is_starting_                 ? first_probe_pause_ns
                                      : phase_ == NodePhase::empty ? probe_pause_ns
                                                                   : join_pause_ns};
}

std::string Lifecycle::goal() const {
    if (phase_ == NodePhase::refused) {
        return "It keeps its data, which may be newer than the cluster's. To continue with that "
               "data, stop all nodes and run cairn recover here. To discard it, restart this node "
               "with an empty data directory.";
    }
    if (phase_ != NodePhase::empty && !settings_.rejoins && is_initial_member()) {
        return fmt::format(
            "Its data directory is empty, but it has found a cluster, so it creates no second one. "
            "If node {} has lost its disk, start it with --rejoin --wait-for-init{}, or remove the "
            "member and add a node with a new id. If most nodes have lost their data, first run "
            "cairn recover on a node that still has it, or restore a backup. If that cluster is "
            "gone for good, restart this node.",
            settings_.id,
            settings_.initial_members.size() == 1 && settings_.join.empty() ? " and --join" : "");
    }
    if (phase_ != NodePhase::empty && !settings_.rejoins && !settings_.join.empty()) {
        return fmt::format("It asks the node at {} for admission.", settings_.join);
    }
    if (phase_ != NodePhase::empty) {
        return "It has found one, and waits until a majority of the voters admits it.";
    }
    if (waits_for_init_) {
        return "It waits for its cluster. To create a new one, run cairn init.";
    }
    return is_initial_member()
               ? "It creates one when all nodes of --initial-cluster are running and empty."
               : "It waits for a cluster to join.";
}

Presence Lifecycle::presence() const {
    const bool would_create = phase_ == NodePhase::empty && is_initial_member();
    return {.node_id = settings_.id,
            .status = status_,
            .is_starting = is_starting_,
            .init = init_,
            .obstacles = phase_ == NodePhase::empty ? fmt::format("{}", fmt::join(obstacles_, " "))
                                                    : "It has been in contact with a cluster. If "
                                                      "that is gone for good, restart this node.",
            .awaited_nodes = awaited_nodes_,
            .initial_members = settings_.initial_members,
            .offered_cluster_id = would_create ? settings_.cluster_id : 0,
            .disk_id = settings_.disk_id,
            .waits_for_init = settings_.waits_for_init};
}

}  // namespace cairn::server
