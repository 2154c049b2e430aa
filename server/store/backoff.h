// Spaces attempts that have a cost: the first comes at once, the others after pauses that double.
//
// A plain value, for one thread; it is told the time.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn::server {

class Backoff {
 public:
    explicit Backoff(std::int64_t first_pause_ns) : first_pause_ns_(first_pause_ns) {}

    // Whether an attempt is due. True counts as an attempt.
    bool take_attempt(std::int64_t now_ns) {
        if (pause_ns_ != 0 && now_ns < next_attempt_ns_) {
            return false;
        }
        pause_ns_ = std::clamp(2 * pause_ns_, first_pause_ns_, growth_max * first_pause_ns_);
        next_attempt_ns_ = now_ns + pause_ns_;
        return true;
    }
    void reset() { pause_ns_ = 0; }

 private:
    static constexpr std::int64_t growth_max = 32;

    const std::int64_t first_pause_ns_;
    std::int64_t pause_ns_ = 0;  // 0: there was no attempt
    std::int64_t next_attempt_ns_ = 0;
};

}  // namespace cairn::server
