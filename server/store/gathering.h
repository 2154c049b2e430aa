// The node's one batching rule. A round, which is a proposal or a ReadIndex, costs the same
// messages and syncs however many requests share it. Clients that have just got an answer often ask
// again at once, so the next round waits briefly for them. A single client never waits.
//
// Owned by a queue, on the Raft thread; it is told the steady time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace cairn::server {

class Gathering {
 public:
    // How long requests wait for the end of the previous round, for the next of the clients that
    // were answered, and in total.
    static constexpr std::int64_t round_wait_ns = 1'000'000;
    static constexpr std::int64_t client_wait_ns = 150'000;
    static constexpr std::int64_t wait_ns_max = 3'000'000;

    // The previous round.
    enum class Round : std::uint8_t { over, under_way, about_to_be_answered };

    // It holds nothing back unless its owner can have a turn at until_ns().
    void enable() { is_enabled_ = true; }

    // A client got its answer while `queued` requests wait for the next round.
    void on_answered(std::size_t queued, std::int64_t now_ns) {
        const bool is_same_burst = now_ns - answered_ns_ < wait_ns_max;
        expected_ = std::max(is_same_burst ? expected_ : 0, queued) + 1;
        answered_ns_ = now_ns;
        seen_ = 0;  // the wait for the next client begins after the answers are sent
        until_ns_ = until_ns_ == INT64_MAX ? INT64_MAX : now_ns;  // so the next turn is due
    }

    // To be asked in every turn. False: the round for the `queued` requests begins now.
    bool holds(std::size_t queued, Round previous, std::int64_t now_ns) {
        if (until_ns_ == INT64_MAX) {
            since_ns_ = now_ns;
            seen_ = 0;
        }
        if (std::exchange(seen_, queued) != queued) {
            grown_ns_ = now_ns;
        }
        until_ns_ = is_enabled_ && queued > 0 ? end_of_wait_ns(previous) : now_ns;
        if (now_ns < until_ns_) {
            return true;
        }
        until_ns_ = INT64_MAX;
        expected_ = queued > 0 ? 0 : expected_;
        return false;
    }

    // When the wait ends unless something happens before. INT64_MAX: nothing is held back.
    std::int64_t until_ns() const { return until_ns_; }

 private:
    std::int64_t end_of_wait_ns(Round previous) const {
        if (previous != Round::over) {
            return since_ns_ + (previous == Round::under_way ? round_wait_ns : wait_ns_max);
        }
        const bool are_missing = seen_ < expected_ && since_ns_ - answered_ns_ < wait_ns_max;
        return are_missing ? std::min(since_ns_ + wait_ns_max, grown_ns_ + client_wait_ns)
                           : since_ns_;
    }

    bool is_enabled_ = false;
    std::size_t expected_ = 0;  // requests, once the answered clients are back
    std::size_t seen_ = 0;      // requests in the last turn
    std::int64_t answered_ns_ = 0;
    std::int64_t since_ns_ = 0;  // the first request has waited
    std::int64_t grown_ns_ = 0;  // the last one has
    std::int64_t until_ns_ = INT64_MAX;
};

}  // namespace cairn::server
