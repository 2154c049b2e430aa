// Decides how often a store in which nothing happens still gets a turn.
//
// Owned by the replica, on the Raft thread. All times are steady.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/base/duration.h"

namespace cairn::server {

class IdleTurns {
 public:
    IdleTurns(std::uint64_t random_seed, std::int64_t now_ns)
        : spread_(static_cast<std::int64_t>(random_seed % 1024)), active_ns_(now_ns) {}

    // There was an entry, a request or a change of a connection.
    void on_activity(std::int64_t now_ns) { active_ns_ = now_ns; }
    // A tick has asked for a turn.
    void on_busy_tick(std::int64_t now_ns) { busy_tick_ns_ = now_ns; }
    // The store has nothing to do before `next_ns`.
    void idle_until(std::int64_t next_ns) {
        idle_until_ns_ = std::min(next_ns, busy_tick_ns_ + idle_interval_ns);
    }
    // Whether a tick at this time needs no turn.
    bool is_idle(std::int64_t now_ns) const { return now_ns < idle_until_ns_; }

    // Whether the store has had any activity of late, so that more is likely.
    bool is_active(std::int64_t now_ns) const { return now_ns - active_ns_ < idle_interval_ns; }

    // Rare turns keep the log time and the time of day of a quiescent store from drifting. They are
    // spread, because all stores become idle together after a start.
    std::int64_t next_quiescent_turn_ns(std::int64_t now_ns) const {
        const std::int64_t idle_ns = now_ns - active_ns_;
        const std::int64_t pause_ns = quiescent_interval_ns / (idle_ns < 10 * ns_per_s ? 3 : 1);
        return now_ns + (idle_ns < idle_interval_ns ? idle_interval_ns
                                                    : pause_ns - spread_ * (pause_ns / 2048));
    }

 private:
    // An idle store gets a turn this often, unless it sends its own heartbeats.
    static constexpr std::int64_t idle_interval_ns = 1000 * ns_per_ms;
    // For a quiescent store, that interval grows up to this.
    static constexpr std::int64_t quiescent_interval_ns = 60 * ns_per_s;

    const std::int64_t spread_;
    std::int64_t active_ns_;
    std::int64_t busy_tick_ns_ = 0;
    std::int64_t idle_until_ns_ = 0;
};

}  // namespace cairn::server
