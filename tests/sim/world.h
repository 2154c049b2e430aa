// One run: a cluster, its stores and what goes wrong, all from one seed. First faults come and go;
// then they stop, everything is healed, and it must come to rest within a bound: one leader, one
// state everywhere, every client answered, every stream complete, nothing overdue.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "fsm/values/name_hash.h"
#include "tests/sim/faults.h"
#include "tests/sim/judge.h"
#include "tests/sim/store.h"
#include "tests/sim/store_operator.h"
#include "tests/support/node_counts.h"

namespace cairn::sim {

struct Report {
    std::uint64_t seed = 0;
    std::uint64_t hash = 0;
    std::string violation;  // empty: none
    std::int64_t simulated_ns = 0;
    std::uint64_t events = 0;
    std::uint64_t entries = 0;
    std::uint64_t operations = 0;
    std::map<std::string, std::uint64_t> counters;
    std::vector<std::string> last_events;  // as the next: with a violation only
    std::vector<std::string> nodes;
    checker::LinearizabilityReport verdict;  // of the first store that fails, if any
    // These and `entries` are the default store's.
    std::vector<fsm::Event> agreed_events;
    std::vector<StreamRecord> streams;
    std::vector<checker::KeyedCommand> keyed;
};

// A running world, for a script.
struct Stage {
    Surroundings world;
    Nodes& nodes;
    BatchListener& listener;
    const std::map<fsm::StoreId, SimStore>& stores;  // all that were ever published
    std::function<void(std::int64_t ns)> pass;
};

// Changes what the seed drew; for the tests of the simulation.
struct Overrides {
    // All stores then follow the swarm, unless this sets Swarm::stores_differ.
    // Clients use no counters, unless this sets Swarm::weight_counter.
    std::function<void(Swarm&)> change_swarm;
    // If set, it runs instead of the faults and the operator of the stores.
    std::function<void(const Stage&)> script;
    bool break_storage = false;
    bool mischief_goes_on = false;
    // Another order in every table of names; must not change anything.
    fsm::HashSecret hash_secret;
};

Report run(std::uint64_t seed, const Overrides& overrides = {});

class World final : public BatchListener {
 public:
    World(std::uint64_t seed, const Overrides& overrides);
    ~World();

    // Throws Violation.
    void run();
    void fill(Report& report) const;

    void on_batch(raft::NodeId node,
                  const std::shared_ptr<const server::EventBatch>& batch) override {
        if (const auto store = stores_.find(batch->store); store != stores_.end()) {
            store->second.on_batch(node, batch);
        }
    }
    void on_down(raft::NodeId node) override {
        for (auto& [id, store] : stores_) {
            store.on_down(node);
        }
    }

 private:
    Surroundings surroundings() { return {queue_, trace_, swarm_, network_, observers_, random_}; }
    void found_cluster();
    void run_until(std::int64_t time_ns);
    void run_faults();
    std::int64_t rest_deadline_ns(std::int64_t healed_ns);
    void follow_catalog();
    void check_removal(fsm::StoreId store);
    void check_certificates() const;
    void add_store(const fsm::StoreEntry& entry);
    void come_to_rest(std::int64_t healed_ns);
    std::string what_is_not_at_rest();
    server::test::Counts counts() const;
    std::vector<std::string> describe_nodes() const;

    const Overrides overrides_;
    Swarm swarm_;
    Random random_;
    EventQueue queue_;
    Trace trace_{queue_};
    Network network_;
    Observers observers_{queue_, trace_, swarm_};
    Reference& cluster_ = observers_.of_default().reference();
    Nodes nodes_;
    Faults faults_;
    StoreOperator operator_;
    std::map<fsm::StoreId, SimStore> stores_;  // all that were ever published
    std::map<std::string, fsm::StoreId> newest_by_name_;
    std::map<fsm::StoreId, fsm::StoreId> successors_;  // of the stores that must stay frozen
    fsm::SharedCatalog catalog_ = cluster_.machine().catalog();  // that stores_ follows
    bool finishing_ = false;
};

}  // namespace cairn::sim
