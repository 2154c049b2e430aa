// The observers of all stores that a run has ever had, also of those that were never published.
#pragma once

#include <map>

#include "tests/sim/observer.h"

namespace cairn::sim {

class Observers {
 public:
    Observers(EventQueue& queue, Trace& trace, const Swarm& swarm)
        : queue_(queue), trace_(trace), swarm_(swarm) {}

    // Creates it if necessary. It lives as long as this object.
    Observer& of(fsm::StoreId store) {
        return observers_.try_emplace(store, store, queue_, trace_, swarm_).first->second;
    }
    Observer& of_default() { return of(fsm::default_store_id); }
    // The newest that is committed.
    const fsm::Catalog& catalog() { return *of_default().reference().machine().catalog(); }

    // Stores may begin with this backup from now on. The index identifies it, so this returns false
    // if a backup of another store has the same.
    bool add_backup(fsm::StoreId source, raft::Index index) {
        return backups_.emplace(index, source).first->second == source;
    }
    // A node opens a store, with `state` at the base of its log. `durable` outlives the process.
    void on_start(fsm::StoreId store, raft::NodeId node, const raft::CoreStart& start,
                  const fsm::StateMachine& state, const Durable& durable);
    void on_stop(raft::NodeId node);

 private:
    void begin_store(fsm::StoreId store, const fsm::StateMachine& first,
                     const raft::Configuration& configuration);

    EventQueue& queue_;
    Trace& trace_;
    const Swarm& swarm_;
    std::map<fsm::StoreId, Observer> observers_;
    std::map<raft::Index, fsm::StoreId> backups_;
};

}  // namespace cairn::sim
