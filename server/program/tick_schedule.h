// When the ticks of the Raft thread are due. An idle node postpones a few and then runs them
// together, because waking up costs more than a tick.
//
// No tick runs before its time. If the owner calls take_due() before it handles any input while
// ticks are postponed, ticks and input keep their order. Timeouts that count ticks, such as the
// promise not to vote, are then no shorter than without postponing.
//
// For one thread. It is told the time.
#pragma once

#include <algorithm>
#include <chrono>

namespace cairn::server {

class TickSchedule {
 public:
    using TimePoint = std::chrono::steady_clock::time_point;

    explicit TickSchedule(std::chrono::nanoseconds interval) : interval_(interval) {}

    // The time of the first tick that isn't postponed.
    TimePoint wake_at() const { return next_at_ + postponed_ * interval_; }
    int postponed() const { return postponed_; }
    // Lets this many ticks wait for the one after them. Only a call right after take_due() may
    // raise the number: otherwise ticks from before some input could run after it.
    void postpone(int ticks) { postponed_ = ticks; }

    // Returns how many ticks must run now. The interval counts from the last deadline, so that slow
    // turns don't change the rate. After a long pause, missed ticks are skipped.
    int take_due(TimePoint now) {
        if (now < next_at_) {
            return 0;
        }
        const int due =
            now >= wake_at() ? postponed_ + 1 : static_cast<int>((now - next_at_) / interval_) + 1;
        postponed_ = std::max(postponed_ - due, 0);
        next_at_ += due * interval_;
        if (next_at_ < now) {
            next_at_ = now + interval_;
        }
        return due;
    }

 private:
    const std::chrono::nanoseconds interval_;
    TimePoint next_at_;
    int postponed_ = 0;
};

}  // namespace cairn::server
