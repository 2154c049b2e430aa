// Whether this node still learns what the cluster commits, for those who wait for changes.
//
// Owned by the read service, on the Raft thread; all times are steady. Hearing a leader proves
// nothing: it may have lost its majority, or not hear this node. A linearizable read does, and so
// do the heartbeats of a quorum whose logs end like this node's (server/node/peers/quiescence.h).
#pragma once

#include <algorithm>
#include <cstdint>

#include "raft/core/types.h"

namespace cairn::server {

class Freshness {
 public:
    // While somebody waits for changes, there is a linearizable read at least this often.
    static constexpr std::int64_t probe_interval_ns = 250'000'000;
    static constexpr std::int64_t leaderless_ns_max = 3'000'000'000;
    // The last read before the leader was lost can be one interval older.
    static constexpr std::int64_t age_ns_max = leaderless_ns_max + probe_interval_ns;
    // Older heartbeats don't replace the reads.
    static constexpr std::int64_t heartbeat_age_ns_max = 1'000'000'000;

    // To be called regularly. `is_probed`: reads are being made, so their absence means something.
    void advance(std::int64_t now_ns, bool is_probed, std::int64_t leaderless_ns,
                 raft::Index applied_index) {
        // A process that was paused gets the time to ask before it gives up.
        const std::int64_t step_ns = std::min(now_ns - advanced_ns_, probe_interval_ns);
        unconfirmed_ns_ = is_probed ? unconfirmed_ns_ + step_ns : 0;
        stuck_ns_ = is_probed && applied_index == applied_index_ ? stuck_ns_ + step_ns : 0;
        leaderless_ns_ = leaderless_ns;
        applied_index_ = applied_index;
        advanced_ns_ = now_ns;
    }
    // A majority has confirmed the leader's commit index.
    void on_confirmed() { unconfirmed_ns_ = leaderless_ns_ = 0; }
    // This node has applied everything that was committed at that time.
    void on_current(std::int64_t at_ns) {
        current_until_ns_ = std::max(current_until_ns_, at_ns + age_ns_max);
        stuck_ns_ = 0;
    }
    // Heartbeats have shown both for `at_ns`.
    void on_heartbeats(std::int64_t at_ns, std::int64_t now_ns) {
        on_confirmed();
        on_current(at_ns);
        unconfirmed_ns_ = std::min(now_ns - at_ns, heartbeat_age_ns_max);
        advanced_ns_ = now_ns;
    }

    // Another thread works on the state, so the node isn't stuck.
    void on_busy() { stuck_ns_ = 0; }

    bool is_leaderless() const { return leaderless_ns_ >= leaderless_ns_max; }
    // Waiting here is useless. A node that lags behind, but is catching up, isn't cut off.
    bool is_cut_off() const {
        return is_leaderless() || std::max(unconfirmed_ns_, stuck_ns_) >= age_ns_max;
    }
    // Until then, this node may say that nothing has changed.
    std::int64_t current_until_ns() const { return is_cut_off() ? 0 : current_until_ns_; }

 private:
    std::int64_t advanced_ns_ = 0;
    std::int64_t leaderless_ns_ = 0;
    std::int64_t unconfirmed_ns_ = 0;  // since on_confirmed()
    std::int64_t stuck_ns_ = 0;        // since on_current(), or since an entry was applied
    std::int64_t current_until_ns_ = 0;
    raft::Index applied_index_ = 0;
};

}  // namespace cairn::server
