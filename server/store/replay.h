// Tells whether a store that starts has yet to apply the entries before its checkpoint, which only
// the disk has, and what that means for its history. For the Raft thread.
#pragma once

#include "fsm/state_summary.h"
#include "raft/core/core.h"
#include "server/store/history/history_keeper.h"

namespace cairn::server {

inline bool is_replaying(const raft::Core& core, const fsm::StateSummary& state) {
    const raft::Log& log = core.log();
    return log.first_stored_index() < log.first_index() && state.applied_index() < log.base().index;
}

inline HistoryKeeper::Start history_start(const raft::Core& core, const fsm::StateSummary& state) {
    using enum HistoryKeeper::Start;
    if (core.lacks_lost_entries() && state.applied_index() == 0) {
        return without_data;
    }
    return is_replaying(core, state) ? replaying : from_state;
}

}  // namespace cairn::server
