#include "server/node/resources/stall_detector.h"

#include <algorithm>

namespace cairn::server {

namespace {

// A longer time between two observations than this part of stall_ns was a pause of the process.
constexpr std::int64_t observations_per_stall = 4;

}  // namespace

StallDetector::Change StallDetector::observe(raft::Sequence under_way, std::int64_t now_ns) {
    const std::int64_t passed_ns =
        std::clamp<std::int64_t>(now_ns - observed_ns_, 0, stall_ns_ / observations_per_stall);
    observed_ns_ = now_ns;
    const bool was_stalled = stalled_;
    if (under_way == 0 || under_way != under_way_) {
        under_way_ = under_way;
        watched_ns_ = 0;
        stalled_ = false;
        return was_stalled ? Change::ended : Change::none;
    }
    watched_ns_ += passed_ns;
    if (watched_ns_ < stall_ns_) {
        return Change::none;
    }
    stalled_ns_ = watched_ns_;
    stalled_ = true;
    return was_stalled ? Change::none : Change::began;
}

}  // namespace cairn::server
