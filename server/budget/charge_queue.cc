#include "server/budget/charge_queue.h"

#include <algorithm>
#include <tuple>
#include <vector>

#include <boost/asio/this_coro.hpp>

#include "server/budget/pool.h"

namespace cairn::server {

bool WaitingCharge::try_take(std::size_t bytes) {
    const auto is_ahead = [](const auto& line) { return line.first.second == Use::write; };
    const bool has_line = use() == Use::write ? std::ranges::any_of(queue_.lines_, is_ahead)
                                              : queue_.lines_.contains({account().get(), use()});
    return bytes <= this->bytes() || (!has_line && try_set(bytes));
}

bool WaitingCharge::take_or_wait(std::size_t bytes, std::function<void()> on_done) {
    leave();
    if (try_take(bytes)) {
        return true;
    }
    on_done_ = std::move(on_done);
    wanted_bytes_ = bytes;
    since_.reset();
    queue_.pool_ = account()->pool;
    queue_.lines_[{account().get(), use()}].push_back(*this);
    if (++queue_.size_ == 1 && queue_.on_waiting_) {
        queue_.on_waiting_();
    }
    return false;
}

Awaitable<bool> WaitingCharge::take(std::size_t bytes) {
    Event done(co_await net::this_coro::executor);
    if (!take_or_wait(bytes, [&done] { done.notify(); })) {
        co_await done.wait();
    }
    co_return this->bytes() >= bytes;
}

void WaitingCharge::leave() {
    if (is_waiting()) {
        unlink();
        --queue_.size_;
        const auto line = queue_.lines_.find({account().get(), use()});
        if (line->second.empty()) {
            queue_.lines_.erase(line);
        }
    }
}

void WaitingCharge::cancel() {
    if (is_waiting()) {
        leave();
        std::exchange(on_done_, nullptr)();
    }
}

bool ChargeQueue::serve(std::chrono::steady_clock::time_point now) {
    // By the user, too, so that the order doesn't depend on addresses.
    std::vector<std::tuple<std::size_t, std::size_t, UserId, Key>> order;
    order.reserve(lines_.size());
    for (const auto& [key, line] : lines_) {
        // A write waits with its body, which must not put it behind several smaller ones.
        const auto size = [use = key.second](const Holdings& of) {
            return use == Use::write ? of.balance.of(Use::write) : of.balance.transient();
        };
        order.emplace_back(size(key.first->tenant()), size(*key.first), key.first->user, key);
    }
    std::ranges::sort(order);
    std::size_t wanted_bytes = 0;
    bool is_urgent = false;
    for (const auto& [tenant_bytes, bytes, user, key] : order) {
        const WaitingCharge* const first = serve_line(key, now);
        if (first != nullptr && first->use() != Use::write && first->account()->is_light()) {
            wanted_bytes = std::max(wanted_bytes, first->wanted_bytes_);
            reserve(std::max(wanted_bytes, reserved_bytes_), is_urgent_);
            // A user whose watches and connections fill the pool gets no client cut that reads.
            const bool is_small = pool_->pooled_bytes(first->account()->tenant().balance) <=
                                  pool_->limits.bytes_max / 3;
            is_urgent = is_urgent || (is_small && now - *first->since_ >= Pressure::patience);
        }
    }
    reserve(wanted_bytes, is_urgent);
    return size_ > 0;
}

const WaitingCharge* ChargeQueue::serve_line(const Key& key,
                                             std::chrono::steady_clock::time_point now) {
    for (auto line = lines_.find(key); line != lines_.end(); line = lines_.find(key)) {
        for (auto last = line->second.rbegin(); last != line->second.rend() && !last->since_;
             ++last) {
            last->since_ = now;
        }
        WaitingCharge& first = line->second.front();
        if (first.try_set(first.wanted_bytes_) || now - *first.since_ >= limits_.wait_max) {
            first.cancel();
        } else if (size_ > limits_.waiting_max && !first.account()->is_light()) {
            line->second.back().cancel();
        } else {
            return &first;
        }
    }
    return nullptr;
}

void ChargeQueue::cancel_all() {
    while (!lines_.empty()) {
        lines_.begin()->second.front().cancel();
    }
    reserve(0, false);
}

void ChargeQueue::reserve(std::size_t bytes, bool is_urgent) {
    if (pool_) {
        bytes = std::min(bytes, pool_->limits.bytes_max / 4);
        pool_->wanted_bytes += bytes - std::exchange(reserved_bytes_, bytes);
        pool_->urgent_queues += int{is_urgent} - int{std::exchange(is_urgent_, is_urgent)};
    }
}

}  // namespace cairn::server
