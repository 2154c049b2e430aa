#include "server/node/members/store_members.h"

#include <algorithm>

#include "raft/core/configuration_change.h"

namespace cairn::server {

namespace {

void note_removed(raft::NodeId member, raft::Configuration& configuration) {
    std::vector<raft::NodeId>& removed = configuration.removed;
    if (removed.size() == raft::removed_max) {
        removed.erase(removed.begin());
    }
    removed.insert(std::ranges::lower_bound(removed, member), member);
}

raft::PlannedChange plan_for(const raft::Member& member, const raft::Configuration& store,
                             std::span<const raft::Progress> progress) {
    // Stores have no addresses: the cluster's connections serve all of them.
    const raft::Member wanted{member.id, {}, member.disk_id, member.stays_learner};
    if (!store.contains(member.id)) {
        return raft::plan_addition(store, wanted);
    }
    const raft::Member* const known = store.detail(member.id);
    // The data directory that replies is the newer of the two.
    const auto found = std::ranges::find(progress, member.id, &raft::Progress::id);
    if (found == progress.end() || found->heard_disk_id != member.disk_id) {
        return {raft::ChangeError::unchanged, {}};
    }
    // A founder votes before its directory is recorded, so only its first one may keep that vote.
    const bool is_first = (known == nullptr || known->disk_id == 0) && !found->has_joined;
    return is_first ? raft::plan_notes(store, {&wanted, 1})
                    : raft::plan_new_disk(store, member.id, member.disk_id);
}

}  // namespace

std::optional<raft::Configuration> next_store_configuration(
    const raft::Configuration& store, const raft::Configuration& cluster, raft::NodeId leaving,
    std::span<const raft::Progress> progress) {
    if (cluster.rejoins < store.rejoins) {
        return std::nullopt;
    }
    if (cluster.rejoins > store.rejoins) {
        raft::Configuration next = store;
        next.rejoins = cluster.rejoins;
        std::erase_if(next.removed,
                      [&](raft::NodeId id) { return id != leaving && cluster.contains(id); });
        return next;
    }
    // First, because the voter that a new data directory makes may be needed for a removal.
    for (const raft::Member& member : cluster.details) {
        if (member.disk_id != 0 && member.id != leaving && cluster.contains(member.id)) {
            if (raft::PlannedChange planned = plan_for(member, store, progress);
                planned.error == raft::ChangeError::none) {
                return std::move(planned.next);
            }
        }
    }
    for (const raft::Progress& member : progress) {
        if (member.id == leaving || cluster.was_removed(member.id)) {
            if (raft::PlannedChange planned = raft::plan_removal(store, member.id);
                planned.error == raft::ChangeError::none) {
                return std::move(planned.next);
            }
        }
    }
    // Otherwise a leader that lags behind could still add it.
    if (cluster.contains(leaving) && !store.contains(leaving) && !store.was_removed(leaving)) {
        raft::Configuration next = store;
        note_removed(leaving, next);
        return next;
    }
    return std::nullopt;
}

raft::Configuration first_store_configuration(const raft::Configuration& cluster,
                                              raft::NodeId leaving) {
    raft::Configuration first;
    // `leaving` may be older than `cluster`. With 0, the store's leader checks it again.
    first.rejoins = cluster.contains(leaving) ? 0 : cluster.rejoins;
    for (const raft::NodeId id : cluster.members()) {
        if (id == leaving) {
            note_removed(id, first);
            continue;
        }
        const raft::Member* const known = cluster.detail(id);
        const raft::Member& added =
            first.details.emplace_back(id, "", known != nullptr ? known->disk_id : 0,
                                       known != nullptr && known->stays_learner);
        (cluster.is_voter(id) ? first.voters : first.learners).push_back(added.id);
    }
    return first;
}

bool has_applied_rejoins(const ClusterMetadata& metadata) {
    const raft::Core& core = metadata.core();
    const std::uint64_t rejoins = core.committed_configuration().rejoins;
    return rejoins == 0 || (metadata.index() >= core.log().base().index &&
                            core.configurations().at(metadata.index()).rejoins == rejoins);
}

void follow_members(StoreSet& stores, const ClusterMetadata& metadata, std::int64_t now_ns) {
    if (!has_applied_rejoins(metadata)) {
        return;
    }
    const raft::Configuration& cluster = metadata.core().committed_configuration();
    const raft::NodeId leaving = metadata.catalog()->leaving_member();
    for (const auto& [id, store] : stores.awake()) {
        Replica& replica = *store->replica();
        const raft::Core& core = replica.core();
        if (id == ClusterMetadata::group() ||
            core.may_change_configuration() != raft::ChangeError::none) {
            continue;
        }
        if (core.id() == leaving && replica.leadership().hand_over() != 0) {
            continue;
        }
        const std::optional<raft::Configuration> next =
            next_store_configuration(core.configuration(), cluster, leaving, core.progress());
        // Without a quorum of the next voters, the next heartbeat tries again.
        if (next) {
            replica.node().change_configuration(*next, now_ns);
            replica.request_turn();
        }
    }
}

bool has_left_stores(const StoreSet& stores, const ClusterMetadata& metadata, raft::NodeId member) {
    return std::ranges::all_of(metadata.catalog()->stores(), [&](const auto& entry) {
        const Replica* const replica = stores.replica_of(entry.first);
        return replica != nullptr &&
               replica->core().committed_configuration().rejoins ==
                   metadata.core().configuration().rejoins &&
               replica->core().committed_configuration().was_removed(member) &&
               !replica->core().committed_configuration().contains(member);
    });
}

}  // namespace cairn::server
