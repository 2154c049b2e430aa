// The line of connections that have something to send on streams. A broadcast to ten thousand
// sockets takes many turns, and the event loop does its other work between them.
//
// Owned by the gateway, on its thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>

#include "server/base/auto_unlink_hook.h"
#include "server/base/clock.h"

namespace cairn::server {

// Leaves the line when it is destroyed.
class Sender : public AutoUnlinkHook {
 public:
    virtual ~Sender() = default;
    // Sends a bounded amount. It may line up again, or end.
    virtual void take_turn() = 0;
};

class SendTurns {
 public:
    static constexpr std::size_t sends_per_turn = 8;

    // `schedule` makes the event loop call run() once, later.
    explicit SendTurns(std::function<void()> schedule) : schedule_(std::move(schedule)) {}

    // A sender that is in the line already keeps its place.
    void line_up(Sender& sender) {
        if (!sender.is_linked()) {
            line_.push_back(sender);
            schedule();
        }
    }

    void run() {
        is_scheduled_ = false;
        const std::int64_t ends_ns = system_clock().steady_ns() + turn_ns_max;
        for (std::size_t sent = 0; sent < sends_per_turn && !line_.empty(); ++sent) {
            Sender& sender = line_.front();
            line_.pop_front();
            sender.take_turn();
            if (system_clock().steady_ns() > ends_ns) {
                break;
            }
        }
        schedule();
    }

 private:
    void schedule() {
        if (!line_.empty() && !std::exchange(is_scheduled_, true)) {
            schedule_();
        }
    }

    std::function<void()> schedule_;
    AutoUnlinkList<Sender> line_;
    bool is_scheduled_ = false;
};

}  // namespace cairn::server
