// Limits how often the clients of one address can do something.
//
// For any thread.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <mutex>

#include "server/base/random_number.h"

namespace cairn::server {

class RateLimit {
 public:
    using TimePoint = std::chrono::steady_clock::time_point;

    RateLimit(double burst, double per_second) : burst_(burst), per_second_(per_second) {}

    // Counts one; false if there were too many.
    bool admits(std::uint64_t address, TimePoint now) {
        const std::lock_guard lock(mutex_);
        double& count = count_of(address, now);
        if (count >= burst_) {
            return false;
        }
        ++count;
        return true;
    }

 private:
    struct Slot {
        double count = 0;
        TimePoint counted_at{};
    };

    double& count_of(std::uint64_t address, TimePoint now) {
        // Few addresses share a slot, and the secret keeps clients from choosing theirs.
        Slot& slot = slots_[((address ^ secret_) * 0x9e3779b97f4a7c15U) >> 52U];
        const std::chrono::duration<double> passed = now - slot.counted_at;
        slot.count = std::max(0.0, slot.count - passed.count() * per_second_);
        slot.counted_at = now;
        return slot.count;
    }

    const double burst_;
    const double per_second_;
    std::mutex mutex_;
    const std::uint64_t secret_ = random_number();
    std::array<Slot, 4096> slots_{};
};

}  // namespace cairn::server
