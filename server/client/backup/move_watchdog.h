// Ends a move that is told to stop, or that stalls, while its store is suspended.
//
// Its own thread does that, because the main thread may be blocked on a terminal, a pipe or a disk.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <stop_token>
#include <thread>

namespace cairn::client {

class MoveWatchdog {
 public:
    // Resumes the source. It runs on the watchdog's thread, and must return once its token stops.
    using Cancel = std::function<void(const std::stop_token&)>;

    // Calls `cancel` whenever `patience` has passed without progress. While the watchdog exists,
    // no signal that can be caught ends or stops the process (hold_stop_signals()).
    MoveWatchdog(std::chrono::milliseconds patience, Cancel cancel);

    void record_progress() { progress_at_ = std::chrono::steady_clock::now(); }
    // Stops after a signal or a stall.
    std::stop_token token() const { return stop_.get_token(); }
    bool has_stalled() const { return has_stalled_; }

 private:
    void watch(const std::stop_token& done);

    const std::chrono::milliseconds patience_;
    const Cancel cancel_;
    std::atomic<std::chrono::steady_clock::time_point> progress_at_;
    std::atomic<bool> has_stalled_ = false;
    std::stop_source stop_;
    std::jthread thread_;
};

}  // namespace cairn::client
