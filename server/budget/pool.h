// The memory that a node spends on its clients: one pool, with an account for each user.
//
// For any thread. account.h has the rule that says who waits. This says who is cut when memory is
// short: the largest users of the largest stores lose what waits for their clients.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "server/budget/account.h"

namespace cairn::server {

// The sizes of the accounts at one moment, by one measure.
class Ranking {
 public:
    using Measure = std::size_t (*)(const PoolState&, const Balance&);

    Ranking(const std::vector<SharedAccount>& accounts, Measure measure);

    // Its Account::tenant() now has at least half of what the largest had.
    bool is_of_large_tenant(const Account& account) const;
    // It now has at least half of the average in its tenant. With half of the largest, a store
    // could hide any amount in many small accounts.
    bool is_large_in_tenant(const Account& account) const;

 private:
    struct Users {
        std::size_t bytes = 0;
        std::size_t count = 0;
    };

    Measure measure_;
    std::size_t tenant_bytes_min_ = 1;
    std::unordered_map<const Holdings*, Users> users_;  // by store; order-free: never iterated
};

// What an account holds through its open connections.
inline std::size_t connected_bytes(const Balance& of) {
    return of.lasting() + of.of(Use::socket);
}

// The pool has been short of memory.
struct Pressure {
    // A client that takes and sends nothing for this long has stalled.
    static constexpr std::chrono::seconds patience{1};

    // Whether to give up memory of this account, whose client was last active at `waiting_since`.
    // The latest time means that the node doesn't wait for the client.
    bool cuts(const Account& account, std::chrono::steady_clock::time_point waiting_since) const {
        return waiting_since != std::chrono::steady_clock::time_point::max() &&
               ranking.is_of_large_tenant(account) && ranking.is_large_in_tenant(account) &&
               (now - waiting_since >= patience || (is_urgent && !account.is_light()));
    }
    // Like cuts(), for a connection or call that the caller then ends. Its client gets no response,
    // so this counts the refusal.
    bool evicts(Account& account, std::chrono::steady_clock::time_point waiting_since) const {
        const bool is_cut = cuts(account, waiting_since);
        if (is_cut) {
            account.activity.refused.add(1, current_period());
            account.count_rejection(ClientLimit::slow_client);
        }
        return is_cut;
    }

    std::chrono::steady_clock::time_point now;
    Ranking ranking;
    bool is_urgent = false;  // a light account has waited for long, so slow clients are cut, too
};

class Pool {
 public:
    explicit Pool(const PoolLimits& limits = {}) : state_(std::make_shared<PoolState>(limits)) {}

    const PoolLimits& limits() const { return state_->limits; }
    const Balance& balance() const { return state_->balance; }
    std::size_t pooled_bytes() const { return state_->pooled_bytes(balance()); }
    std::size_t connections() const { return state_->connections; }
    // For connections and watches now, with the loan.
    std::size_t lasting_bytes_max() const {
        return limits().lasting_bytes_max() + state_->loan_bytes;
    }
    Rejections& rejections(ClientLimit limit) const {
        return state_->rejections.at(static_cast<std::size_t>(limit));
    }
    bool is_overdrawn() const { return pooled_bytes() > limits().bytes_max + state_->freed_bytes; }
    // See PoolState::freed_bytes.
    void set_freed_bytes(std::size_t bytes) { state_->freed_bytes = bytes; }
    // See PoolLimits::data_bytes_max.
    void set_data_bytes(std::size_t bytes) {
        state_->loan_bytes =
            std::max(without(limits().data_bytes_max, bytes), limits().loan_bytes_min);
    }
    void set_store_count(std::size_t count) { state_->has_stores = count > 1; }

    // The same account for as long as anybody keeps it. Of the others, the heaviest of the last
    // minute stay.
    SharedAccount account_of(UserId user, fsm::StoreId store = fsm::default_store_id);
    std::vector<SharedAccount> accounts() const;
    // Activity::last_used_s() of tokens whose account was dropped; at least the latest 10,000.
    std::map<UserId, std::int64_t> former_tokens() const;

    // None unless denials() has passed `seen_denials`, or the pool is overdrawn. It updates that.
    std::optional<Pressure> pressure(std::uint64_t& seen_denials,
                                     std::chrono::steady_clock::time_point now) const;
    std::uint64_t denials() const { return state_->denials; }
    // The accounts that must lose connections, with the connected_bytes() that each may keep. Empty
    // unless the data needs its loan back, or the buffers of the connections have outgrown it.
    std::map<SharedAccount, std::size_t> connection_levels() const;

 private:
    using Key = std::pair<UserId, fsm::StoreId>;

    void prune();

    const std::shared_ptr<PoolState> state_;
    mutable std::mutex mutex_;
    std::map<Key, SharedAccount> accounts_;
    std::map<fsm::StoreId, std::shared_ptr<Holdings>> stores_;  // 0: unauthenticated_user
    std::map<UserId, std::int64_t> former_tokens_;
    std::size_t prune_at_size_ = 0;
};

}  // namespace cairn::server
