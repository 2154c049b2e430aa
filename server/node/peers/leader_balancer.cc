#include "server/node/peers/leader_balancer.h"

#include <algorithm>

namespace cairn::server {

namespace {

// This is more than a round trip between continents.
constexpr std::int64_t well_delay_ns_max = 400 * ns_per_ms;

bool is_balanced(const HostedStore& store) {
    return store.visible && store.id() != ClusterMetadata::group();
}

bool can_take_over(const raft::Core& core, raft::NodeId member) {
    const auto found = std::ranges::find(core.progress(), member, &raft::Progress::id);
    return found != core.progress().end() && core.configuration().may_campaign(member) &&
           found->state == raft::Progress::State::replicate &&
           found->match_index >= core.commit_index();
}

// The member is compared with the majority, so a load that slows all members counts against none.
bool lags_behind(const raft::Core& core, raft::NodeId member) {
    const auto found = std::ranges::find(core.progress(), member, &raft::Progress::id);
    if (found == core.progress().end() || found->match_index >= core.commit_index() ||
        found->match_index == 0) {
        return false;
    }
    const raft::Log& log = core.log();
    return found->match_index < log.base().index ||
           log.position_at(core.commit_index()).stamp_ns - log.at(found->match_index + 1).stamp_ns >
               well_delay_ns_max;
}

}  // namespace

void Probation::observe(bool is_well, std::int64_t now_ns) {
    if (!is_well) {
        well_since_ns_ = now_ns;
        duration_ns_ =
            is_over_ ? std::clamp(2 * duration_ns_, after_failure_ns, longest_ns) : duration_ns_;
    } else if (now_ns - well_since_ns_ >= forgiven_ns) {
        duration_ns_ = first_ns;
    }
    is_over_ = now_ns - well_since_ns_ >= duration_ns_;
}

void LeaderBalancer::tick(std::int64_t now_ns) {
    const std::vector<raft::NodeId>& voters = node_.metadata.core().configuration().voters;
    const bool has_stores = node_.stores.running().size() > 1;  // otherwise there are no heartbeats
    std::erase_if(probations_, [&](const auto& each) {
        return !has_stores || std::ranges::count(voters, each.first) == 0;
    });
    for (const raft::NodeId voter : voters) {
        if (has_stores && voter != node_.metadata.self()) {
            probations_.try_emplace(voter, now_ns)
                .first->second.observe(is_well(voter, now_ns), now_ns);
        }
    }
    const raft::NodeId target = choose_target();
    if (target == 0) {
        return;
    }
    Replica* moved = nullptr;  // the one that has been here longest
    for (const HostedStore* const store : node_.stores.running()) {
        Replica& replica = *store->replica();
        if (is_balanced(*store) && !replica.leadership().is_chosen() &&
            can_take_over(replica.core(), target) &&
            (moved == nullptr ||
             replica.leadership().since_utc_ns() < moved->leadership().since_utc_ns())) {
            moved = &replica;
        }
    }
    if (moved != nullptr && moved->node().transfer_leadership(target)) {
        moved->request_turn();
    }
}

std::vector<raft::NodeId> LeaderBalancer::on_probation() const {
    std::vector<raft::NodeId> members;
    for (const auto& [member, probation] : probations_) {
        if (!probation.is_over()) {
            members.push_back(member);
        }
    }
    return members;
}

bool LeaderBalancer::is_well(raft::NodeId member, std::int64_t now_ns) const {
    const LinkProbe::Link* const link = links_.link(member);
    return heartbeat_.report_of(member).wanting_ticks > 0 &&
           (link == nullptr || link->number == 0 ||
            now_ns - link->pinged_ns <= well_delay_ns_max) &&
           std::ranges::none_of(node_.stores.awake(), [member](const auto& each) {
               return lags_behind(each.second->replica()->core(), member);
           });
}

// Returns 0 if nothing is to be moved now.
raft::NodeId LeaderBalancer::choose_target() const {
    std::map<raft::NodeId, int> counts = node_.stores.quiescent_leaders();
    for (const auto& [id, store] : node_.stores.awake()) {
        if (store->replica()->core().is_transferring()) {
            return 0;
        }
        counts[store->replica()->leadership().balanced_leader()] += is_balanced(*store) ? 1 : 0;
    }
    raft::NodeId target = node_.metadata.self();
    for (const auto& [voter, probation] : probations_) {
        if (counts[voter] < counts[target] && probation.is_over() &&
            voter != node_.metadata.catalog()->leaving_member()) {
            target = voter;
        }
    }
    return counts[node_.metadata.self()] - counts[target] < 2 ? 0 : target;
}

}  // namespace cairn::server
