// The line of connections that have something to send on streams. A broadcast to ten thousand
// sockets takes many turns, and the event loop does its other work between them. The stores take
// turns, so that a response doesn't wait behind the broadcast of another store.
//
// Owned by the gateway, on its thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>

#include "fsm/stores/catalog.h"
#include "server/base/auto_unlink_hook.h"
#include "server/base/clock.h"
#include "server/base/round_robin.h"

namespace cairn::server {

// Leaves the line when it is destroyed.
class Sender : public AutoUnlinkHook {
 public:
    virtual ~Sender() = default;
    // Sends a bounded amount. It may line up again, or end.
    virtual void take_turn() = 0;
    // Its turn comes next. Thousands of connections don't fit into the CPU's cache, so it may load
    // its state while the kernel sends for the one before it.
    virtual void prefetch() const {}
};

class SendTurns {
 public:
    static constexpr std::size_t sends_per_turn = 8;
    static constexpr fsm::StoreId no_store = ~fsm::StoreId{0};

    // `schedule` makes the event loop call run() once, later.
    explicit SendTurns(std::function<void()> schedule) : schedule_(std::move(schedule)) {}

    // A sender that is in the line already keeps its place.
    void line_up(Sender& sender, fsm::StoreId store) {
        if (!sender.is_linked()) {
            queues_[store].push_back(sender);
            schedule();
        }
    }

    void run() {
        is_scheduled_ = false;
        const std::int64_t ends_ns = system_clock().steady_ns() + turn_ns_max;
        for (std::size_t sent = 0; sent < sends_per_turn && !queues_.empty(); ++sent) {
            AutoUnlinkList<Sender>& queue = queues_.next();
            Sender& sender = queue.front();
            sender.unlink();
            if (!queue.empty()) {
                queue.front().prefetch();
            }
            sender.take_turn();
            if (system_clock().steady_ns() > ends_ns) {
                break;
            }
        }
        schedule();
    }

 private:
    void schedule() {
        if (!is_scheduled_ && !queues_.empty()) {
            is_scheduled_ = true;
            schedule_();
        }
    }

    std::function<void()> schedule_;
    RoundRobin<fsm::StoreId, AutoUnlinkList<Sender>> queues_;
    bool is_scheduled_ = false;
};

}  // namespace cairn::server
