// The metrics of each store.
#include <algorithm>
#include <numeric>

#include "server/observe/metrics.h"

namespace cairn::server {
namespace {

struct MeasuredStore {
    StoreStatus status;
    const Replica* replica;  // null: this node hasn't opened the store
    bool is_damaged;         // on this node
};

std::vector<MeasuredStore> measure_stores(const NodeHost& node, std::optional<fsm::StoreId> only) {
    const StoreSet& stores = node.stores();
    const raft::NodeId self = node.metadata().self();
    std::vector<MeasuredStore> measured;
    for (const fsm::StoreEntry* const entry : node.metadata().published()) {
        const fsm::StoreEntry& store = *entry;
        if (only.value_or(store.id) == store.id) {
            StoreStatus status = node.health().status_of(store);
            const bool is_damaged = std::ranges::count(status.damaged_on, self) > 0;
            measured.push_back({std::move(status), stores.replica_of(store.id), is_damaged});
        }
    }
    return measured;
}

void add_metrics_of_store(const MeasuredStore& store, MetricsBuilder& out) {
    const MetricsBuilder::Labels labels{{"store", store.status.name}};
    out.gauge("cairn_store_has_leader", "1 if this node knows a leader of the store, otherwise 0.");
    out.add(store.status.leader != 0, labels);
    out.gauge("cairn_store_damaged", "1 if the store's data on this node is damaged, otherwise 0.");
    out.add(store.is_damaged, labels);
    out.gauge("cairn_store_full", "1 if the store refuses writes for lack of space, otherwise 0.");
    out.add(store.status.is_full, labels);
    out.gauge("cairn_store_suspended", "1 if the store is suspended, otherwise 0.");
    out.add(store.status.suspension.is_suspended, labels);
    if (store.replica == nullptr) {
        return;
    }
    const Replica& replica = *store.replica;
    const auto sum_of = [](const auto& counts) {
        return std::reduce(counts.begin(), counts.end());
    };
    out.gauge("cairn_store_is_leader", "1 if this node is the leader of the store, otherwise 0.");
    out.add(replica.leads(), labels);
    out.counter("cairn_store_leader_changes_total",
                "Leader changes of the store seen by this node.");
    out.add(replica.leadership().changes(), labels);
    out.gauge("cairn_store_applied_index", "Last log index of the store applied on this node.");
    out.add(replica.summary().applied_index(), labels);
    out.gauge("cairn_store_values", "Number of values in the store.");
    out.add(replica.sizes().usage.values, labels);
    out.gauge("cairn_store_data_bytes", "Size of the store's values, as the limit counts it.");
    out.add(replica.sizes().usage.bytes, labels);
    out.gauge("cairn_store_data_limit_bytes", "Quota of the store, or else the cluster's limit.");
    out.add(store.status.max_bytes, labels);
    out.counter("cairn_store_writes_total", "Finished writes of this node's clients in the store.");
    out.add(sum_of(replica.writes().statistics().finished), labels);
    out.counter("cairn_store_reads_total", "Completed reads of this node's clients in the store.");
    out.add(sum_of(replica.reads().statistics().served), labels);
    out.gauge("cairn_store_history_disk_bytes", "Size of the store's history on disk.");
    out.add(replica.disk_history().status().bytes, labels);
    out.gauge("cairn_store_history_short",
              "1 if the store lacks the space for its recent history, otherwise 0.");
    out.add(store.status.short_history_ns.has_value(), labels);
    out.gauge("cairn_store_backup_age_seconds",
              "Age of the store's newest confirmed backup; missing if it has none.");
    out.add(store.status.backup_age.seconds, labels);
}

void add_backup_summary(const std::vector<MeasuredStore>& stores, MetricsBuilder& out) {
    std::optional<std::int64_t> oldest_s;
    std::uint64_t missing = 0;
    for (const MeasuredStore& store : stores) {
        const BackupAge& age = store.status.backup_age;
        oldest_s = std::max(oldest_s, age.seconds);
        missing += age.is_known && !age.seconds ? 1 : 0;
    }
    out.gauge("cairn_backup_age_seconds",
              "Age of the newest confirmed backup, for the store where it is highest; missing if "
              "no store has one.");
    out.add(oldest_s, {});
    out.gauge("cairn_missing_backups", "Stores that have no confirmed backup.", missing);
}

}  // namespace

void add_store_summary(const NodeHost& node, MetricsBuilder& out) {
    const std::vector<MeasuredStore> stores = measure_stores(node, std::nullopt);
    out.gauge(
        "cairn_leaderless_stores", "Stores of which this node knows no leader.",
        std::ranges::count_if(stores, [](const auto& each) { return each.status.leader == 0; }));
    out.gauge("cairn_damaged_stores", "Stores whose data on this node is damaged.",
              std::ranges::count_if(stores, &MeasuredStore::is_damaged));
    out.gauge("cairn_full_stores", "Stores that refuse writes for lack of space.",
              std::ranges::count_if(stores, [](const auto& each) { return each.status.is_full; }));
    out.gauge("cairn_short_histories", "Stores that lack the space for their recent history.",
              std::ranges::count_if(stores, [](const auto& each) {
                  return each.status.short_history_ns.has_value();
              }));
    add_backup_summary(stores, out);
    double ratio = 0;
    for (const MeasuredStore& store : stores) {
        if (store.status.has_quota && store.status.max_bytes &&
            !store.status.suspension.is_suspended) {
            ratio = std::max(ratio, static_cast<double>(store.status.usage.bytes) /
                                        static_cast<double>(*store.status.max_bytes));
        }
    }
    out.gauge("cairn_fullest_quota_ratio",
              "Largest share of its quota that a store takes; 0 without quotas.", ratio);
}

void add_store_metrics(const NodeHost& node, std::optional<fsm::StoreId> only,
                       MetricsBuilder& out) {
    const std::vector<MeasuredStore> stores = measure_stores(node, only);
    if (!only && stores.size() == 1) {
        return;
    }
    for (const MeasuredStore& store : stores) {
        add_metrics_of_store(store, out);
    }
    if (only) {
        return;
    }
    out.gauge("cairn_stores", "Number of stores besides the default one.", stores.size() - 1);
    out.gauge("cairn_stores_quiescent", "Stores that are idle, and take no CPU time on this node.",
              node.stores().running().size() - node.stores().awake().size());
    out.gauge("cairn_stores_data_bytes",
              "Size of the values of all stores, as the limit counts it.",
              node.state().used.data_bytes);
}

}  // namespace cairn::server
