// Applies committed entries to the state machine, as many as fit into one turn.
//
// Owned by the replica, on the Raft thread.
#pragma once

#include <span>
#include <vector>

#include "fsm/state_machine.h"
#include "raft/base/statistics.h"
#include "raft/core/core.h"
#include "server/base/clock.h"
#include "server/store/history/history_keeper.h"

namespace cairn::server {

class Applier {
 public:
    struct Statistics {
        std::uint64_t applied_entries = 0;
        std::uint64_t changed_bytes = 0;    // fsm::Event::memory_bytes() of all events
        std::uint64_t refused_as_full = 0;  // writes with fsm::Status::store_full
        raft::DurationHistogram apply;      // of all entries of a turn
    };

    // `work_max` is ReplicaOptions::applied_per_turn_max.
    Applier(const raft::Core& core, fsm::StateMachine& state_machine, HistoryKeeper& history,
            Clock& clock, std::size_t work_max)
        : core_(core),
          state_machine_(state_machine),
          history_(history),
          clock_(clock),
          work_max_(work_max) {}

    fsm::Output apply(const raft::Entry& entry);
    // The events of the last entry.
    std::span<const fsm::Event> last_events() const {
        return std::span(events_).subspan(first_event_);
    }
    // Whether the turn has time for another entry after the one with this output.
    bool may_continue(const fsm::Output& output) const;
    // Returns the events of the turn, which the caller takes out.
    std::vector<fsm::Event>& end_turn();

    const Statistics& statistics() const { return statistics_; }

 private:
    void prefetch_from(raft::Index first);

    const raft::Core& core_;
    fsm::StateMachine& state_machine_;
    HistoryKeeper& history_;
    Clock& clock_;
    const std::size_t work_max_;
    const raft::Index recovered_index_ = core_.log().last_index();
    std::vector<fsm::Event> events_;
    std::size_t first_event_ = 0;
    std::size_t work_ = 0;       // in this turn
    std::int64_t began_ns_ = 0;  // the steady time of its first entry
    raft::Index prefetched_index_ = 0;
    Statistics statistics_;
};

}  // namespace cairn::server
