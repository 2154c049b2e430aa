// One store that clients can use, or could until it was deleted: its clients, and the checks of
// what they were told and of how the store ends. A store with the same name is another object.
#pragma once

#include <ostream>
#include <string>

#include "tests/sim/administrator.h"
#include "tests/sim/clients.h"
#include "tests/sim/faults.h"
#include "tests/sim/history_client.h"
#include "tests/sim/watchers.h"

namespace cairn::sim {

class SimStore {
 public:
    // `surroundings` has the store's observer. The clients start at once, and the queue refers to
    // them until the run ends.
    SimStore(Surroundings surroundings, Nodes& nodes, const Faults& faults);

    void on_batch(raft::NodeId node, const std::shared_ptr<const server::EventBatch>& batch) {
        watchers_.on_batch(node, batch);
    }
    void on_down(raft::NodeId node);
    // The clients go on for a while, because some nodes still have the store.
    void on_deleted();
    bool is_deleted() const { return is_deleted_; }
    // The clients make their last requests.
    void finish();

    // Empty, or what is still to happen after the faults.
    std::string what_is_not_at_rest() const;
    // Throws Violation.
    void check_at_end() const;

    const Character& character() const { return character_; }
    // Whether it has had its first requests, and behaves as its character says.
    bool is_in_character() const { return is_in_character_; }
    // On all nodes that run. The default store never is.
    bool is_quiescent() const;
    const Reference& reference() const { return world_.observer.reference(); }
    // It begins with writes of the values that the store got from a backup.
    History history() const;
    const std::vector<StreamRecord>& streams() const { return watchers_.records(); }
    std::uint64_t answered() const { return clients_.answered(); }

 private:
    const raft::Configuration& cluster() const {
        return world_.observers.of_default().reference().configuration();
    }
    void take_on_character(std::uint64_t after_answers);
    void note_quiescence();
    const server::Replica* leader() const;
    void describe_unrest(raft::NodeId id, const raft::Core& leading, std::ostream& unrest) const;
    fsm::Limits expected_limits() const;

    const Character character_;
    const Swarm swarm_;  // with the character
    Surroundings world_;
    Nodes& nodes_;
    const Faults& faults_;
    Administrator administrator_;
    Clients clients_;
    Watchers watchers_;
    HistoryClient history_client_;
    bool is_in_character_ = false;
    bool is_deleted_ = false;
};

}  // namespace cairn::sim
