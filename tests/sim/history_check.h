// Checks that a node's history of one store gets shorter only for a reason: a forget, an expiry,
// the size limit (see history_files.h), a snapshot from the leader, or a loss that the simulation
// has injected. A restart is no reason.
#pragma once

#include <algorithm>
#include <map>

#include "server/store/replica.h"
#include "tests/sim/reference.h"
#include "tests/sim/swarm.h"

namespace cairn::sim {

class HistoryCheck {
 public:
    HistoryCheck(const Reference& reference, const Swarm& swarm)
        : reference_(reference), swarm_(swarm) {}

    // The node may lack the changes up to this entry.
    void excuse_until(raft::Index index) { excused_ = std::max(excused_, index); }
    // `now_ns` is the virtual time. It also judges the responses since the last step.
    void on_step(const server::Replica& replica, std::int64_t now_ns);
    void on_request(const server::AnyRequest& request);
    void on_answer(const server::Request& request);
    void on_stop() { moments_.clear(); }

 private:
    const Reference& reference_;
    const Swarm& swarm_;
    raft::Index excused_ = 0;
    raft::Index refused_ = 0;                                // the latest moment that was too old
    std::map<const server::Request*, raft::Index> moments_;  // for each unanswered request
};

}  // namespace cairn::sim
