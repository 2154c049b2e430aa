// What each member has memory for, and so what the cluster's limits (fsm/limits.h) should be: the
// smallest of its voters.
//
// Owned by the node, on the Raft thread. A member tells the others when it connects, and again
// every second, since messages can get lost.
#pragma once

#include <map>
#include <optional>

#include "fsm/limits.h"
#include "raft/core/core.h"
#include "raft/core/transport.h"

namespace cairn::server {

class MemberLimits {
 public:
    // Without `own` limits this node tells nothing, and changes nothing when it leads.
    MemberLimits(const raft::Core& core, raft::Transport& transport,
                 const std::optional<fsm::Limits>& own);

    void tell(raft::NodeId peer);
    void tell_all();
    void on_told(raft::NodeId from, const fsm::Limits& limits);

    // Null if the member hasn't told this process.
    const fsm::Limits* of(raft::NodeId member) const;
    // A voter that hasn't told this process may be the reason for the `current` limits. As long as
    // there is one, they can only get lower.
    fsm::Limits wanted(const fsm::Limits& current) const;

 private:
    const raft::Core& core_;
    raft::Transport& transport_;
    std::map<raft::NodeId, fsm::Limits> limits_;  // with this node's
};

}  // namespace cairn::server
