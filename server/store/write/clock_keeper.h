// Proposes the entries that only move time. Without writes, the leader advances log time when a
// value expires. It also replicates the time of day when that differs from its wall clock.
//
// Owned by the replica, on the Raft thread.
#pragma once

#include <cstdint>

#include "raft/core/node.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"
#include "server/store/write/write_queue.h"

namespace cairn::server {

class ClockKeeper {
 public:
    // The replicated time of day may differ this much from the leader's.
    static constexpr std::int64_t utc_tolerance_ns = 500 * ns_per_ms;

    ClockKeeper(raft::Node& node, const StoreState& state, WriteQueue& writes, Clock& clock)
        : node_(node), state_(state), writes_(writes), clock_(clock) {}

    // Call this before the writes of a turn. See Replica::may_propose(). `must_set_clock`: it
    // replicates the time of day however small the difference is, which marks where a restored
    // history begins.
    void turn(bool may_propose, bool must_set_clock, std::int64_t steady_ns);
    std::int64_t next_turn_ns() const;

 private:
    raft::Node& node_;
    const StoreState& state_;
    WriteQueue& writes_;
    Clock& clock_;
    raft::Term checked_term_ = 0;     // the last in which this node, as leader, checked the clock
    raft::Index proposed_index_ = 0;  // its last entry in that term; 0: none
    bool is_after_outage_ = false;    // and no entry has recorded that yet
    std::int64_t turn_ns_ = 0;        // the steady time of the last turn
};

}  // namespace cairn::server
