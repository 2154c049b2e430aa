// The memory that a node spends on its clients: one pool, with an account for each user.
//
// For any thread. account.h has the rule that says who waits. This says who is cut when memory is
// short: the largest accounts lose what waits for their clients.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "server/budget/account.h"

namespace cairn::server {

// The pool has been short of memory.
struct Pressure {
    // A client that takes and sends nothing for this long has stalled.
    static constexpr std::chrono::seconds patience{1};

    // Whether to give up memory of this account, whose client was last active at `waiting_since`.
    // The latest time means that the node doesn't wait for the client.
    bool cuts(const Account& account, std::chrono::steady_clock::time_point waiting_since) const {
        return waiting_since != std::chrono::steady_clock::time_point::max() &&
               account.ranked_bytes() >= bytes_min &&
               (now - waiting_since >= patience || (is_urgent && !account.is_light()));
    }
    // Like cuts(), for a connection or call that the caller then ends. Its client gets no response,
    // so this counts the refusal.
    bool evicts(Account& account, std::chrono::steady_clock::time_point waiting_since) const {
        const bool is_cut = cuts(account, waiting_since);
        if (is_cut) {
            account.activity.refused.add(1, current_period());
        }
        return is_cut;
    }

    std::chrono::steady_clock::time_point now;
    std::size_t bytes_min = 0;  // half of the largest account
    bool is_urgent = false;     // a light account has waited for long, so slow clients are cut, too
};

class Pool {
 public:
    // What one observer knew at its last call of pressure().
    struct Seen {
        std::uint64_t denials = 0;
        std::uint64_t urgent_denials = 0;
    };

    explicit Pool(const PoolLimits& limits = {}) : state_(std::make_shared<PoolState>(limits)) {}

    const PoolLimits& limits() const { return state_->limits; }
    const Balance& balance() const { return state_->balance; }
    bool is_overdrawn() const {
        return balance().total() > limits().bytes_max + state_->freed_bytes;
    }
    // See PoolState::freed_bytes.
    void set_freed_bytes(std::size_t bytes) { state_->freed_bytes = bytes; }

    // The same account for as long as anybody keeps it. Of the others, the heaviest of the last
    // minute stay.
    SharedAccount account_of(User user);
    std::vector<SharedAccount> accounts() const;
    // Activity::last_used_s() of tokens whose account was dropped; at least the latest 10,000.
    std::map<User, std::int64_t> former_tokens() const;

    // None unless a charge has found no room since the last call, or the pool is overdrawn.
    std::optional<Pressure> pressure(Seen& seen, std::chrono::steady_clock::time_point now) const;

 private:
    void prune();

    const std::shared_ptr<PoolState> state_;
    mutable std::mutex mutex_;
    std::unordered_map<User, SharedAccount> accounts_;  // order-free: callers sort them
    std::map<User, std::int64_t> former_tokens_;
    std::size_t prune_at_size_ = 0;
};

}  // namespace cairn::server
