#include "server/node/store_health.h"

#include <algorithm>

#include <spdlog/spdlog.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

constexpr std::int64_t full_lasts_ns = 60 * ns_per_s;

// During a membership change the old configuration still counts: it shows which nodes can be
// stopped safely.
bool votes_in(const raft::Core& core, raft::NodeId member, std::uint64_t disk_id,
              bool needs_record) {
    const raft::Configuration& committed = core.committed_configuration();
    const raft::Member* const known = committed.detail(member);
    const bool has_other_disk = known == nullptr || known->disk_id == 0
                                    ? needs_record
                                    : disk_id != 0 && known->disk_id != disk_id;
    return std::ranges::binary_search(
               committed.is_joint() ? committed.outgoing_voters : committed.voters, member) &&
           !has_other_disk && !committed.is_learner(member) &&
           !core.configuration().is_learner(member);
}

}  // namespace

void StoreHealth::tick(std::int64_t steady_ns) {
    outage_ns_ = node_.metadata.core().leader_id() == 0 ? steady_ns : outage_ns_;
    now_ns_ = steady_ns;
    watch_limit();
    if (watched_.size() > node_.stores.running().size()) {
        std::erase_if(watched_, [this](const auto& each) {
            return node_.stores.find(each.first) == nullptr;
        });
    }
    for (const auto& [id, store] : node_.stores.awake()) {
        if (!store->visible) {
            continue;
        }
        const Replica& replica = *store->replica();
        const std::string& name = store->visible->name;
        Watched& watched = watched_[store->id()];
        watch_capacity(*store, watched);
        if ((replica.is_damaged() || store->damage) &&
            !std::exchange(watched.has_logged_damage, true)) {
            spdlog::error(
                "store {}: its data on this node is damaged: {}; check the disk. The other members "
                "repair it when they run. If none has a good copy, see \"Restore a damaged store\" "
                "in the manual",
                name, store->damage.value_or("log entries are missing"));
        }
        const bool lacks_leader = fails_to_elect(replica);
        if (!std::exchange(watched.has_logged_no_leader, lacks_leader) && lacks_leader) {
            spdlog::warn(
                "store {} has had no leader for {} s, and takes no writes; see cairn status", name,
                patience_ns_ / ns_per_s);
        }
    }
}

void StoreHealth::watch_capacity(const HostedStore& store, Watched& watched) {
    const Replica& replica = *store.replica();
    const std::uint64_t count = replica.statistics().refused_as_full;
    if (std::exchange(watched.refused_count, count) == count) {
        return;
    }
    watched.free_bytes = free_bytes(replica);
    watched.full_until_ns = now_ns_ + full_lasts_ns;
    if (now_ns_ < watched.warn_full_ns) {
        return;
    }
    watched.warn_full_ns = now_ns_ + full_lasts_ns;
    const std::string used = byte_size_text(replica.sizes().usage.bytes);
    if (watched.free_bytes < cluster_free_bytes()) {
        spdlog::warn(
            "store {} is full: it has {} of its quota of {}, and has refused a write; delete "
            "values, or raise the quota with cairn store update",
            store.visible->name, used, byte_size_text(replica.summary().limits().data_bytes_max));
    } else {
        spdlog::warn(
            "the cluster is full: it has {} of {}, and has refused a write to store {}, which has "
            "{}; delete values, or raise the memory or --max-data-bytes of every voter",
            byte_size_text(node_.state.used.data_bytes), byte_size_text(limit_bytes_),
            store.visible->name, used);
    }
}

void StoreHealth::watch_limit() {
    if (std::exchange(limit_bytes_, node_.metadata.limits().data_bytes_max) == limit_bytes_) {
        return;
    }
    if (node_.state.used.data_bytes <= limit_bytes_) {
        spdlog::info("the cluster's limit for the data is {}", byte_size_text(limit_bytes_));
    } else {
        spdlog::warn(
            "the data has {}, more than the cluster's limit of {}: writes that grow it fail; "
            "delete values, or raise the memory or --max-data-bytes of every voter",
            byte_size_text(node_.state.used.data_bytes), byte_size_text(limit_bytes_));
    }
}

std::uint64_t StoreHealth::cluster_free_bytes() const {
    return limit_bytes_ - std::min(limit_bytes_, node_.state.used.data_bytes);
}

std::uint64_t StoreHealth::free_bytes(const Replica& replica) const {
    const std::uint64_t limit = replica.summary().limits().data_bytes_max;
    return std::min(limit - std::min(limit, replica.sizes().usage.bytes), cluster_free_bytes());
}

StoreStatus StoreHealth::status_of(const fsm::StoreEntry& store) const {
    StoreStatus status{.name = store.name,
                       .backup_age = node_.metadata.backup_age(store.id, node_.clock.utc_ns()),
                       .has_quota = store.max_bytes != 0};
    if (const std::uint64_t limit =
            store.max_bytes != 0 ? store.max_bytes : node_.metadata.limits().data_bytes_max;
        limit != fsm::Limits::none) {
        status.max_bytes = limit;
    }
    status.damaged_on = node_.metadata.core().configuration().members();
    std::erase_if(status.damaged_on,
                  [&](raft::NodeId member) { return !is_damaged_on(member, store.id); });
    if (const Replica* const replica = node_.stores.replica_of(store.id)) {
        const auto watched = watched_.find(store.id);
        status.leader = replica->core().leader_id();
        status.usage = replica->sizes().usage;
        status.backup_bytes =
            status.usage.bytes + replica->sizes().versions_bytes + replica->sizes().outcome_bytes;
        status.suspension = replica->summary().freeze().suspension;
        status.short_history_ns = replica->disk_history().status().short_ns;
        status.is_full = watched != watched_.end() && now_ns_ < watched->second.full_until_ns &&
                         free_bytes(*replica) <= watched->second.free_bytes;
    }
    return status;
}

bool StoreHealth::is_damaged_on(raft::NodeId member, fsm::StoreId store) const {
    if (member == node_.metadata.self()) {
        const Replica* const replica = node_.stores.replica_of(store);
        return replica != nullptr && replica->is_damaged();
    }
    return std::ranges::binary_search(heartbeat_.report_of(member).damaged_stores, store);
}

bool StoreHealth::is_lost(fsm::StoreId store) const {
    const Replica* const replica = node_.stores.replica_of(store);
    const raft::Configuration& cluster = node_.metadata.core().configuration();
    const auto is_damaged = [&](raft::NodeId member) { return is_damaged_on(member, store); };
    if (replica == nullptr || replica->core().leader_id() != 0 ||
        std::ranges::none_of(cluster.voters, is_damaged)) {
        return false;
    }
    // A damaged copy votes for an intact one that has all its entries, so that gets its chance.
    return std::ranges::all_of(cluster.voters, is_damaged) || fails_to_elect(*replica);
}

// A store's id is the index of its creation.
bool StoreHealth::is_known_to(raft::NodeId member, fsm::StoreId store) const {
    return heartbeat_.report_of(member).catalog_index >= store;
}

bool StoreHealth::fails_to_elect(const Replica& replica) const {
    return std::min(replica.leadership().leaderless_ns(now_ns_), now_ns_ - outage_ns_) >
           patience_ns_;
}

bool StoreHealth::is_voter(raft::NodeId member, std::uint64_t disk_id) const {
    // A store that hasn't recorded the member's directory yet may still refuse it.
    const raft::Member* const recorded =
        node_.metadata.core().committed_configuration().detail(member);
    const bool needs_record = recorded != nullptr && recorded->disk_id != 0;
    // Without a store's data, this node knows that it has no vote there itself. For another member
    // it relies on the cluster's configuration, unless that member is still copying stores.
    const bool is_presumed_voter = member != node_.metadata.self() &&
                                   !heartbeat_.report_of(member).is_catching_up &&
                                   votes_in(node_.metadata.core(), member, disk_id, needs_record);
    return std::ranges::all_of(node_.metadata.published(), [&](const fsm::StoreEntry* store) {
        const Replica* const replica = node_.stores.replica_of(store->id);
        const bool is_known =
            replica != nullptr && !replica->core().committed_configuration().voters.empty();
        const bool votes =
            is_known ? votes_in(replica->core(), member, disk_id, needs_record) : is_presumed_voter;
        return (votes && !is_damaged_on(member, store->id)) || is_lost(store->id);
    });
}

bool StoreHealth::have_all_caught_up() const {
    return std::ranges::all_of(node_.metadata.published(), [this](const fsm::StoreEntry* store) {
        const Replica* const replica = node_.stores.replica_of(store->id);
        return (replica != nullptr && replica->has_caught_up() && replica->is_served()) ||
               is_lost(store->id);
    });
}

}  // namespace cairn::server
