// Counts what happened in the last minute. For any thread; it takes no lock.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <ctime>

namespace cairn::server {

// The number of a period of period_s seconds since the machine started.
using Period = std::uint32_t;

inline constexpr Period period_s = 5;
inline constexpr Period periods_per_minute = 60 / period_s;
static_assert(periods_per_minute * period_s == 60);

// The coarse clock costs a few nanoseconds.
inline Period current_period() {
    timespec now{};
    ::clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    return static_cast<Period>(now.tv_sec / period_s);
}

class MinuteCounter {
 public:
    void add(std::uint64_t amount, Period now) {
        if (amount == 0) {
            return;
        }
        std::atomic<std::uint64_t>& cell = cells_[now % periods_per_minute];
        std::uint64_t seen = cell.load(std::memory_order_relaxed);
        // If the exchange fails, another thread has begun this period.
        if (age(seen, now) == 0 ||
            !cell.compare_exchange_strong(seen, (std::uint64_t{now} << count_bits) + amount,
                                          std::memory_order_relaxed)) {
            cell.fetch_add(amount, std::memory_order_relaxed);
        }
    }

    // Returns the total of the last 55 to 60 seconds.
    std::uint64_t sum(Period now) const {
        std::uint64_t total = 0;
        for (const std::atomic<std::uint64_t>& cell : cells_) {
            const std::uint64_t seen = cell.load(std::memory_order_relaxed);
            total += age(seen, now) < periods_per_minute ? seen & count_mask : 0;
        }
        return total;
    }

    void clear() {
        for (std::atomic<std::uint64_t>& cell : cells_) {
            cell.store(0, std::memory_order_relaxed);
        }
    }

 private:
    // A cell has the low bits of its period above its count, so that both change at once. That is
    // enough for 100 GB per second, and for five years without a use.
    static constexpr unsigned count_bits = 39;
    static constexpr std::uint64_t count_mask = (std::uint64_t{1} << count_bits) - 1;

    static std::uint64_t age(std::uint64_t cell, Period now) {
        return ((std::uint64_t{now} << count_bits) - (cell & ~count_mask)) >> count_bits;
    }

    std::array<std::atomic<std::uint64_t>, periods_per_minute> cells_{};
};

}  // namespace cairn::server
