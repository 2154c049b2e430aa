// Decides when a waiter writes to a lock that has become free. The Python and JavaScript clients
// have the same rules. It has no clock and no I/O; for one thread.
//
// A waiter's delay shrinks with each holder that it sees, so the oldest writes first. Each refused
// write costs a log entry, so waiters that find themselves in a crowd draw positions in it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "server/base/random_number.h"

namespace cairn::client {

class LockBackoff {
 public:
    // The write that began at `sent_s` has found a holder. All times are seconds on one clock.
    void on_refusal(std::uint64_t holder_index, double sent_s) {
        lost_race_s_ = free_since_s_ ? std::optional(sent_s) : std::nullopt;
        on_holder(holder_index, sent_s);
    }

    // Takes a message of the lock's watch; `holder_index` is 0 if the lock is free. Returns the
    // time for the next write, or nullopt while the lock is held.
    std::optional<double> on_update(std::uint64_t holder_index, std::uint64_t cursor,
                                    double now_s) {
        const auto index = static_cast<double>(cursor);
        if (lost_race_s_) {
            draw_position(entries_while_held(holder_index, cursor), now_s - *lost_race_s_);
            lost_race_s_.reset();
        } else if (last_update_s_ && now_s - *last_update_s_ >= step_s) {
            const double rate = std::max(index - last_index_ - 1, 0.0) / (now_s - *last_update_s_);
            entries_per_s_ = std::min(entries_per_s_.value_or(rate), rate);
        }
        last_update_s_ = now_s;
        last_index_ = index;
        if (holder_index != 0) {
            on_holder(holder_index, now_s);
            return std::nullopt;
        }
        const double youth = std::max(1 - holders_seen_ / 8, 0.0);
        return free_since_s_.emplace(free_since_s_.value_or(now_s)) +
               std::min(step_s * youth * youth + position_ * position_s_, delay_s_max);
    }

 private:
    static constexpr double step_s = 0.02;  // enough to learn of another waiter's write
    static constexpr double delay_s_max = 1;

    // A late update also covers the winner's release and the next race, which would make a few
    // waiters seem a crowd.
    [[nodiscard]] double entries_while_held(std::uint64_t holder_index,
                                            std::uint64_t cursor) const {
        const auto winner = static_cast<double>(holder_index_);
        if (holder_index == holder_index_) {
            return static_cast<double>(cursor) - winner;
        }
        return static_cast<double>(holder_index != 0 ? holder_index : cursor + 1) - winner - 2;
    }

    // The entries during the winner's turn are those of the losers, and unrelated ones. A few
    // losers keep their turns. A crowd spreads over three positions each, so that few collide.
    void draw_position(double entries, double elapsed_s) {
        const double crowd = entries - entries_per_s_.value_or(0) * elapsed_s;
        const double share = static_cast<double>(server::random_number() % 1000) / 1000;
        is_crowded_ = is_crowded_ || crowd >= std::min(4 + 2 * holders_seen_, 8.0);
        position_ = is_crowded_ ? share * 3 * std::max(crowd - 1.5, 0.0) : 0;
        position_s_ = std::clamp(elapsed_s, step_s, 3 * step_s);
    }

    void on_holder(std::uint64_t index, double now_s) {
        if (holder_index_ != 0 && index != holder_index_) {
            ++holders_seen_;
            const double free_steps = (now_s - free_since_s_.value_or(now_s)) / position_s_;
            position_ = std::max(position_ - std::max(free_steps, 1.0), 0.0);
        }
        holder_index_ = index;
        free_since_s_.reset();
    }

    std::uint64_t holder_index_ = 0;
    double holders_seen_ = 0;  // after the first
    bool is_crowded_ = false;
    double position_ = 0;
    double position_s_ = step_s;  // the delay for each position, which is longer on a slow machine
    std::optional<double> free_since_s_;
    std::optional<double> lost_race_s_;
    std::optional<double> last_update_s_;
    double last_index_ = 0;
    // The lowest rate between two updates, which is that of unrelated writes.
    std::optional<double> entries_per_s_;
};

}  // namespace cairn::client
