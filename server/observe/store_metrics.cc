// The metrics of each store.
#include <numeric>

#include "server/observe/metrics.h"

namespace cairn::server {
namespace {

void add_metrics_of_store(const StoreSet& stores, const fsm::StoreEntry& store,
                          const Replica& replica, MetricsBuilder& out) {
    const MetricsBuilder::Labels labels{{"store", store.name}};
    const auto sum_of = [](const auto& counts) {
        return std::reduce(counts.begin(), counts.end());
    };
    const std::optional<std::int64_t> age_ns = replica.backups().age_ns();
    out.gauge("cairn_store_has_leader", "1 if this node knows a leader of the store, otherwise 0.");
    out.add(replica.core().leader_id() != 0, labels);
    out.gauge("cairn_store_is_leader", "1 if this node is the leader of the store, otherwise 0.");
    out.add(replica.leads(), labels);
    out.counter("cairn_store_leader_changes_total",
                "Leader changes of the store seen by this node.");
    out.add(replica.statistics().leader_changes, labels);
    out.gauge("cairn_store_applied_index", "Last log index of the store applied on this node.");
    out.add(replica.state_machine().applied_index(), labels);
    out.gauge("cairn_store_values", "Number of values in the store.");
    out.add(replica.state_machine().size(), labels);
    out.gauge("cairn_store_data_bytes", "Size of the store's values, as the limit counts it.");
    out.add(replica.state_machine().usage().bytes, labels);
    out.gauge("cairn_store_data_limit_bytes", "Quota of the store, or else the cluster's limit.");
    out.add(status_of(stores, store).max_bytes, labels);
    out.counter("cairn_store_writes_total", "Finished writes of this node's clients in the store.");
    out.add(sum_of(replica.writes().statistics().finished), labels);
    out.counter("cairn_store_reads_total", "Completed reads of this node's clients in the store.");
    out.add(sum_of(replica.reads().statistics().served), labels);
    out.gauge("cairn_store_history_disk_bytes", "Size of the store's history on disk.");
    out.add(replica.disk_history().status().bytes, labels);
    out.gauge("cairn_store_backup_age_seconds",
              "Time since this node last sent a backup of the store; missing if it hasn't since "
              "its start.");
    out.add(age_ns ? std::optional(*age_ns / ns_per_s) : std::nullopt, labels);
}

}  // namespace

void add_store_metrics(const NodeHost& node, std::optional<fsm::StoreId> only,
                       MetricsBuilder& out) {
    const StoreSet& stores = node.stores();
    std::size_t count = 0;
    for (const auto& [id, store] : stores.catalog().stores()) {
        const Replica* const replica = stores.replica_of(id);
        count += store.is_published() ? 1 : 0;
        if (store.is_published() && replica != nullptr && only.value_or(id) == id) {
            add_metrics_of_store(stores, store, *replica, out);
        }
    }
    if (only || count == 0) {
        return;
    }
    add_metrics_of_store(
        stores, {.id = fsm::default_store_id, .name = std::string(fsm::default_store_name)},
        node.default_store(), out);
    out.gauge("cairn_stores", "Number of stores besides the default one.", count);
    out.gauge("cairn_stores_data_bytes",
              "Size of the values of all stores, as the limit counts it.",
              node.state().used.data_bytes);
}

}  // namespace cairn::server
