#include "server/client/backup/move_watchdog.h"

#include <utility>

#include "server/client/terminal/stop_signals.h"

namespace cairn::client {

MoveWatchdog::MoveWatchdog(std::chrono::milliseconds patience, Cancel cancel)
    : patience_(patience), cancel_(std::move(cancel)) {
    hold_stop_signals();
    record_progress();
    thread_ = std::jthread([this](const std::stop_token& done) { watch(done); });
}

void MoveWatchdog::watch(const std::stop_token& done) {
    while (!done.stop_requested()) {
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
        if (is_stop_requested()) {
            stop_.request_stop();
        }
        if (std::chrono::steady_clock::now() - progress_at_.load() > patience_) {
            has_stalled_ = true;
            stop_.request_stop();
            cancel_(done);
            record_progress();
            if (!done.stop_requested()) {
                defer_stop_signals();  // a blocked command can now be ended
            }
        }
    }
}

}  // namespace cairn::client
