#include "server/gateway/message_memory.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "fsm/write_engine.h"
#include "server/gateway/connection.h"

namespace cairn::server {

MessageMemory::MessageMemory(Connection& connection, User user)
    : MessageMemory(connection, connection.gateway().memory,
                    [&connection] { return connection.evict(); }) {
    share_.set_user(user);
}

MessageMemory::MessageMemory(Connection& connection, Budget& budget, std::function<bool()> evict)
    : AnswerRoom(connection.gateway().options.uncounted_bytes_max),
      connection_(connection),
      share_(budget, [this] { cancel(); }, std::move(evict)) {}

Awaitable<bool> MessageMemory::grow_to(std::size_t bytes, std::size_t total_max) {
    if (connection_.is_closed() || !share_.ask(bytes, total_max)) {
        co_return false;
    }
    if (share_.is_waiting()) {
        const GatewayState& gateway = connection_.gateway();
        Timer timer(gateway.executor,
                    std::chrono::milliseconds(gateway.options.large_body_wait_ms));
        timer_ = &timer;
        // Also if the coroutine is destroyed with its event loop.
        const std::unique_ptr<Timer*, void (*)(Timer**)> forget(
            &timer_, [](Timer** pointer) { *pointer = nullptr; });
        co_await timer.async_wait(as_value);
        share_.stop_waiting();
    }
    co_return share_.bytes() >= bytes && !connection_.is_closed();
}

void MessageMemory::cancel() {
    if (timer_ != nullptr) {
        timer_->cancel();
    }
}

// The values, and up to six times as much as JSON. Lists end long before they have all of theirs.
std::size_t MessageMemory::needed_for(std::size_t answer_bytes) const {
    const std::size_t value_bytes_max = connection_.gateway().service->options().max_value_bytes;
    return 7 * std::min(answer_bytes, std::max(fsm::returned_bytes_max, value_bytes_max));
}

bool MessageMemory::take_for(std::size_t answer_bytes) {
    const Budget& budget = connection_.gateway().memory;
    const std::size_t needed = needed_for(answer_bytes);
    const std::size_t own = request_bytes_ + share_.bytes();
    // Large requests that waited here for each other's memory would never get it.
    const bool must_finish = own > 0 && budget.bytes() < budget.bytes_max() + own;
    if (needed <= share_.bytes() || must_finish) {
        share_.take(std::max(needed, share_.bytes()));
    } else if (share_.ask(needed)) {
        share_.stop_waiting();
    }
    return share_.bytes() >= needed;
}

Awaitable<bool> MessageMemory::wait_for(std::size_t answer_bytes) {
    return grow_to(needed_for(answer_bytes));
}

}  // namespace cairn::server
