// Finds the part of the past in memory that has reached some age. The state machine must not depend
// on a node's options, so it keeps old versions, and each node hides them from its clients.
//
// Plain functions, on the thread of the state machine.
#pragma once

#include <cstdint>
#include <vector>

#include "fsm/state_machine.h"
#include "server/history/timeline.h"

namespace cairn::server {

struct AgeLimit {
    const history::Timeline& timeline;
    std::int64_t log_time_ns = 0;  // the present, which may be long after the last entry
    std::int64_t age_ns_max = 0;
};

// Returns the last entry whose events in memory are too old, or may be; 0: none.
fsm::Index last_too_old(const fsm::StateMachine& data, const AgeLimit& limit);

// `versions` are the result of StateMachine::versions(). Removes those that were overwritten or
// deleted too long ago.
void remove_too_old(const fsm::StateSummary& state, const AgeLimit& limit,
                    std::vector<fsm::PastValue>& versions);

}  // namespace cairn::server
