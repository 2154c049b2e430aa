// What one user makes a node hold, and the rule that says whether it may have more.
//
// For any thread. fair_share.h has the rule. Threads don't lock each
// other out, so each of them can exceed a limit by one charge.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "fsm/catalog.h"
#include "server/budget/activity.h"
#include "server/budget/fair_share.h"

namespace cairn::server {

// What the bytes of a charge are for.
enum class Use : std::uint8_t {
    connection,
    watch,      // or a gRPC stream
    long_poll,  // beside its connection
    call,       // one of several on a connection; it can't wait
    request,    // a body that is too large for its connection's charge
    write,      // the copies of such a body, while the node works on it
    response,
    events,  // that a stream has yet to send
};
inline constexpr std::size_t use_count = 8;

// A buffer up to this size is part of its connection's charge.
inline constexpr std::size_t small_buffer_bytes_max = std::size_t{8} << 10;
inline constexpr std::size_t call_charge_bytes = 4096;
inline constexpr std::size_t long_poll_charge_bytes = 1024;

struct PoolLimits {
    std::size_t bytes_max = std::size_t{1} << 30;
    std::size_t connections_max = 10'000;
    std::optional<std::size_t> connections_per_address_max = {};
    // Caps within the pool, from options. `buffered` is requests, writes and responses together.
    std::size_t buffered_bytes_max = SIZE_MAX;
    std::size_t request_bytes_max = SIZE_MAX;
    std::size_t events_bytes_max = SIZE_MAX;
    std::size_t long_poll_bytes_max = SIZE_MAX;
    // Small enough for the leader to accept the large writes of all nodes at once.
    std::size_t write_bytes_max = std::size_t{16} << 20;
};

// The charges of one account, or of all.
class Balance {
 public:
    std::size_t of(Use use) const { return bytes_[static_cast<std::size_t>(use)]; }
    // What stays for as long as the client likes, and the rest.
    std::size_t lasting() const {
        return of(Use::connection) + of(Use::watch) + of(Use::long_poll);
    }
    std::size_t transient() const { return of(Use::call) + buffered() + of(Use::events); }
    std::size_t buffered() const { return of(Use::request) + of(Use::write) + of(Use::response); }
    std::size_t total() const { return lasting() + transient(); }

    // Returns what the use has now.
    std::size_t change(Use use, std::size_t from_bytes, std::size_t to_bytes) {
        return bytes_[static_cast<std::size_t>(use)] += to_bytes - from_bytes;
    }

 private:
    std::array<std::atomic<std::size_t>, use_count> bytes_{};
};

// What the accounts of one pool share.
struct PoolState {
    explicit PoolState(const PoolLimits& given);

    const PoolLimits limits;  // no cap is above the pool's own for that use
    Balance balance;
    // What the data has shrunk by lately. The events of a deletion keep the deleted values, so this
    // many bytes of events don't count.
    std::atomic<std::size_t> freed_bytes{0};
    // What light accounts wait for. The others leave it free.
    std::atomic<std::size_t> wanted_bytes{0};
    std::atomic<int> writing_accounts{0};  // that have a charge for Use::write
    // These grow whenever a charge finds no room, and when a light account has waited for long.
    std::atomic<std::uint64_t> denials{0};
    std::atomic<std::uint64_t> urgent_denials{0};

    std::mutex connections_mutex;
    std::size_t connections = 0;
    // Only with a limit for one address. The key with no user counts all of that address.
    std::map<std::pair<std::uint64_t, std::optional<User>>, std::size_t> connections_by_address;
};

class Account {
 public:
    Account(std::shared_ptr<PoolState> of_pool, User of_user)
        : user(of_user), pool(std::move(of_pool)) {}

    std::size_t bytes() const { return balance.total(); }
    // Whether a charge that has `held_bytes` may have `bytes`. An account's only charge for a use
    // is allowed whatever its size, unless the pool is nearly full.
    bool allows(Use use, std::size_t held_bytes, std::size_t bytes) const;
    // Whether it has more than its share, so that it should take nothing more for this use.
    bool is_over(Use use) const;
    // Counts the change of a charge here and in the pool.
    void change(Use use, std::size_t from_bytes, std::size_t to_bytes) {
        const std::size_t now_bytes = balance.change(use, from_bytes, to_bytes);
        pool->balance.change(use, from_bytes, to_bytes);
        if (use == Use::write) {
            pool->writing_accounts += int{now_bytes != 0} - int{now_bytes + from_bytes != to_bytes};
        }
    }
    bool is_light() const { return balance.transient() <= pool->limits.bytes_max / 16; }
    // Its size when the largest accounts are cut. Watches and connections can't be cut, so they
    // count only while it has much else to give up.
    std::size_t ranked_bytes() const { return is_light() ? balance.transient() : bytes(); }

    const User user;
    const std::shared_ptr<PoolState> pool;
    Balance balance;
    std::atomic<std::size_t> connections{0};
    std::atomic<std::size_t> watches{0};
    std::atomic<fsm::StoreId> store{fsm::default_store_id};
    Activity activity;

 private:
    // A light account goes on with small things while another has overdrawn the pool.
    bool has_allowance(Use use) const;
    // Such an account can make a few calls, however far the pool is overdrawn.
    bool is_nearly_idle(std::size_t more_bytes) const;
    bool is_within(Use use, std::size_t held_bytes, std::size_t bytes) const;
    bool fits_pool(Use use, std::size_t held_bytes, std::size_t bytes) const;
};

using SharedAccount = std::shared_ptr<Account>;

}  // namespace cairn::server
