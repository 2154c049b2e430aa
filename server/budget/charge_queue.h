// Charges that wait for room. Those of one account and use keep their order. The smallest store is
// served first, and in it the smallest account.
//
// One queue belongs to one gateway thread, and so do its charges. Other threads give memory back
// without telling it, so its owner calls serve() often while it isn't empty.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "server/base/coroutine.h"
#include "server/budget/charge.h"

namespace cairn::server {

class ChargeQueue;

// It doesn't outlive its queue. Its account stays the same while it waits.
class WaitingCharge : public Charge, public AutoUnlinkHook {
 public:
    WaitingCharge(ChargeQueue& queue, Use use, SharedAccount account = nullptr)
        : Charge(use, std::move(account)), queue_(queue) {}
    ~WaitingCharge() { leave(); }
    WaitingCharge(const WaitingCharge&) = delete;
    WaitingCharge& operator=(const WaitingCharge&) = delete;

    // Has at least this much from now on, unless there is no room or others of its account wait.
    [[nodiscard]] bool try_take(std::size_t bytes);
    // If that fails, it waits. `on_done` is called later, when it has the bytes, its time is over
    // or it is canceled. After a failure it must not wait again at once.
    [[nodiscard]] bool take_or_wait(std::size_t bytes, std::function<void()> on_done);
    // The same for a coroutine. False if there was no room in time.
    Awaitable<bool> take(std::size_t bytes);
    bool is_waiting() const { return is_linked(); }
    void cancel();

 private:
    friend class ChargeQueue;

    void leave();

    ChargeQueue& queue_;
    std::function<void()> on_done_;
    std::size_t wanted_bytes_ = 0;
    // The wait counts from the first serve() that finds this charge in the queue.
    std::optional<std::chrono::steady_clock::time_point> since_;
};

struct ChargeQueueLimits {
    std::chrono::milliseconds wait_max{5000};
    std::size_t waiting_max = SIZE_MAX;  // the others' time is over at once
};

class ChargeQueue {
 public:
    // `on_waiting` is called when the first charge begins to wait.
    explicit ChargeQueue(const ChargeQueueLimits& limits = {},
                         std::function<void()> on_waiting = {})
        : limits_(limits), on_waiting_(std::move(on_waiting)) {}
    ~ChargeQueue() { reserve(0, false); }
    ChargeQueue(const ChargeQueue&) = delete;
    ChargeQueue& operator=(const ChargeQueue&) = delete;

    // Returns whether any still wait.
    bool serve(std::chrono::steady_clock::time_point now);
    void cancel_all();

 private:
    friend class WaitingCharge;

    // A charge that waits for one use must not hold up those that would free memory for it.
    using Key = std::pair<const Account*, Use>;

    // Returns the first charge that still waits, or null.
    const WaitingCharge* serve_line(const Key& key, std::chrono::steady_clock::time_point now);
    void reserve(std::size_t bytes, bool is_urgent);

    const ChargeQueueLimits limits_;
    const std::function<void()> on_waiting_;
    std::map<Key, AutoUnlinkList<WaitingCharge>> lines_;  // none is empty
    std::size_t size_ = 0;
    std::shared_ptr<PoolState> pool_;  // from the first charge on
    std::size_t reserved_bytes_ = 0;   // its part of PoolState::wanted_bytes
    bool is_urgent_ = false;           // it counts in PoolState::urgent_queues
};

}  // namespace cairn::server
