#include "server/store/write/clock_keeper.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "fsm/command.h"

namespace cairn::server {

void ClockKeeper::turn(bool may_propose, bool must_set_clock, std::int64_t steady_ns) {
    const raft::Core& core = node_.core();
    turn_ns_ = steady_ns;
    // A new leader checks at once: after an outage, the first writes would keep a wrong time.
    if (core.is_leader() && std::exchange(checked_term_, core.term()) != core.term()) {
        proposed_index_ = 0;
        is_after_outage_ = node_.clock().has_gap();
    } else if (!may_propose || state_.summary().applied_index() < proposed_index_) {
        return;
    }
    const std::int64_t now_ns = node_.log_time_ns(steady_ns);
    const std::int64_t offset_ns = clock_.utc_ns() - now_ns;
    // An outage is recorded even if the clock doesn't show it: it may have booted with an old time.
    const bool has_new_offset =
        must_set_clock || is_after_outage_ ||
        std::llabs(offset_ns - state_.summary().utc_offset_ns()) > utc_tolerance_ns;
    const std::int64_t deadline_ns = state_.next_deadline_ns();
    if (!has_new_offset && (deadline_ns == 0 || deadline_ns > now_ns || !may_propose)) {
        return;
    }
    std::string command;
    fsm::encode_clock(has_new_offset ? std::optional(offset_ns) : std::nullopt, command,
                      is_after_outage_);
    if (writes_.propose_internal(command, steady_ns)) {  // otherwise the next turn tries again
        proposed_index_ = core.log().last_index();
        is_after_outage_ = false;
    }
}

std::int64_t ClockKeeper::next_turn_ns() const {
    const std::int64_t deadline_ns = node_.core().is_leader() ? state_.next_deadline_ns() : 0;
    if (deadline_ns == 0) {
        return next_turn::never;
    }
    return turn_ns_ + std::min(deadline_ns - node_.log_time_ns(turn_ns_), next_turn::never / 2);
}

}  // namespace cairn::server
