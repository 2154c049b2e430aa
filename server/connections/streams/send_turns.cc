#include "server/connections/streams/send_turns.h"

#include <algorithm>
#include <cstdint>

#include "server/base/clock.h"

namespace cairn::server {
namespace {

constexpr std::size_t send_cost = SendTurns::small_writes_per_turn / SendTurns::sends_per_turn;
constexpr std::size_t small_write_bytes = 1024;

}  // namespace

void SendTurns::add(PreparedWrite& write, std::size_t bytes) {
    prepared_.push_back(write);
    sender_cost_ = std::min(1 + bytes / small_write_bytes, send_cost);
}

void SendTurns::write_prepared() {
    // A single send is faster without the ring.
    const bool uses_ring = !prepared_.empty() && &prepared_.front() != &prepared_.back();
    for (PreparedWrite& write : prepared_) {
        write.write(uses_ring ? &ring_ : nullptr);
    }
    if (uses_ring) {
        ring_.submit();
        for (PreparedWrite& write : prepared_) {
            write.on_submitted();
        }
    }
    while (!prepared_.empty()) {
        PreparedWrite& write = prepared_.front();
        prepared_.pop_front();
        write.after_write();
    }
}

void SendTurns::run() {
    is_scheduled_ = false;
    const std::int64_t ends_ns = system_clock().steady_ns() + turn_ns_max;
    for (std::size_t cost = 0; cost < small_writes_per_turn && !queues_.empty();) {
        AutoUnlinkList<Sender>& queue = queues_.next();
        Sender& sender = queue.front();
        sender.unlink();
        if (!queue.empty()) {
            queue.front().prefetch();
        }
        if (!sender.prepares_writes()) {
            write_prepared();
        }
        sender_cost_ = send_cost;
        sender.take_turn();
        cost += sender_cost_;
        if (system_clock().steady_ns() > ends_ns) {
            break;
        }
    }
    write_prepared();
    schedule();
}

}  // namespace cairn::server
