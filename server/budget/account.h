// What one user and one store make a node hold, and whether they may have more.
//
// The rule of fair_share.h applies twice: the stores share the pool, and the users of a store share
// what it gets. A level with a single member keeps nothing free for others.
//
// For any thread. Threads don't lock each other out, so each can exceed a limit by one charge.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "fsm/stores/catalog.h"
#include "raft/core/invariant.h"
#include "server/base/client_limit.h"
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
    // What a connection holds beyond its idle size, mostly in the kernel. It is measured and can't
    // be refused, so only Pool::connection_levels() counts it.
    socket,
};
inline constexpr std::size_t use_count = 9;
static_assert(use_count == static_cast<std::size_t>(Use::socket) + 1);

// A buffer up to this size is part of its connection's charge.
inline constexpr std::size_t small_buffer_bytes_max = std::size_t{8} << 10;
inline constexpr std::size_t call_charge_bytes = 4096;
inline constexpr std::size_t long_poll_charge_bytes = 1024;

// All clients without a valid token. They count as a store of their own.
inline constexpr UserId unauthenticated_user = 0;

// Threads change the balances one after the other, so a part can be larger than its whole.
constexpr std::size_t without(std::size_t whole, std::size_t part) {
    return whole - std::min(whole, part);
}

struct PoolLimits {
    std::size_t bytes_max = std::size_t{1} << 30;
    std::size_t connections_max = 10'000;
    std::optional<std::size_t> connections_per_address_max = {};
    // Caps within the pool, from options. `buffered` is requests, writes and responses together.
    std::size_t buffered_bytes_max = SIZE_MAX;
    std::size_t request_bytes_max = SIZE_MAX;
    std::size_t events_bytes_max = SIZE_MAX;
    // Small enough for the leader to accept the large writes of all nodes at once.
    std::size_t write_bytes_max = std::size_t{16} << 20;
    // Connections borrow what the data leaves of data_bytes_max, and at least loan_bytes_min.
    std::size_t data_bytes_max = 0;
    std::size_t loan_bytes_min = 0;
    // This many connections fit beside all data even if they are busy, so they aren't measured.
    std::size_t busy_connections_max = 10'000;
    bool lacks_files = false;  // the limit of open files has lowered connections_max

    // Connections and watches never end by themselves, so a quarter is kept for the rest.
    std::size_t lasting_bytes_max() const { return bytes_max / 4 * 3; }
};

// The charges of one user, of one store, or of all.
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

    // Returns what the use has now. `from_bytes` is what the charge has added before.
    std::size_t change(Use use, std::size_t from_bytes, std::size_t to_bytes) {
        const std::size_t held_bytes =
            bytes_[static_cast<std::size_t>(use)].fetch_add(to_bytes - from_bytes);
        RAFT_ASSERT(held_bytes >= from_bytes);
        return held_bytes - from_bytes + to_bytes;
    }

 private:
    std::array<std::atomic<std::size_t>, use_count> bytes_{};
};

// What a user or a store holds.
struct Holdings {
    Balance balance;
    std::atomic<std::size_t> connections{0};
};

// The connections and watches that one limit has refused or ended.
struct Rejections {
    std::atomic<std::uint64_t> count{0};
    std::atomic<fsm::StoreId> last_store{0};  // 0: that client had no valid token
    std::atomic<std::uint64_t> logged_count{0};
    std::atomic<Period> next_warning{0};
};

// What the accounts of one pool share.
struct PoolState {
    explicit PoolState(const PoolLimits& given);

    // A holder's bytes without those that its connections have borrowed.
    std::size_t pooled_bytes(const Balance& of) const {
        return without(of.total(), std::min<std::size_t>(of.of(Use::connection), loan_bytes));
    }
    bool is_light(const Balance& of) const { return of.transient() <= limits.bytes_max / 16; }

    const PoolLimits limits;  // no cap is above the pool's own for that use
    Balance balance;
    std::atomic<bool> has_stores{false};                         // besides `default`
    std::atomic<std::size_t> loan_bytes{limits.loan_bytes_min};  // see PoolLimits::data_bytes_max
    // What the data has shrunk by lately. The events of a deletion keep the deleted values, so this
    // many bytes of events don't count.
    std::atomic<std::size_t> freed_bytes{0};
    // What light accounts wait for. The others leave it free.
    std::atomic<std::size_t> wanted_bytes{0};
    std::atomic<int> writing_accounts{0};  // that have a charge for Use::write
    std::atomic<int> writing_stores{0};
    std::atomic<std::uint64_t> denials{0};  // grows whenever a charge finds no room
    // The ChargeQueues in which a light account has waited for long, and still waits. A past wait
    // must not count: the account may be the largest once it has its memory, and would be cut.
    std::atomic<int> urgent_queues{0};
    std::array<Rejections, client_limit_names.size()> rejections;

    std::mutex connections_mutex;
    std::atomic<std::size_t> connections{0};  // changes only under the mutex
    // Only with a limit for one address. The key with no holder counts all of that address.
    std::map<std::pair<std::uint64_t, const Holdings*>, std::size_t> connections_by_address;
};

// How much of one resource a user, its store and all stores hold.
struct HeldAmounts {
    std::size_t user = 0;
    std::size_t store = 0;
    std::size_t all = 0;
};

class Account : public Holdings {
 public:
    Account(std::shared_ptr<PoolState> of_pool, UserId of_user, fsm::StoreId store_id,
            std::shared_ptr<Holdings> holdings)
        : user(of_user), store(store_id), pool(std::move(of_pool)), of_store(std::move(holdings)) {}

    // What competes for the pool: its store, or the user itself in a cluster without stores.
    const Holdings& tenant() const { return *(pool->has_stores ? of_store.get() : this); }
    // is_fair_share() on both levels.
    bool is_in_share(const HeldAmounts& held, std::size_t more, std::size_t limit,
                     std::size_t factor) const;
    std::size_t bytes() const { return balance.total(); }
    // Whether a charge that has `held_bytes` may have `bytes`. An account's only charge for a use
    // is allowed whatever its size, unless the pool is nearly full.
    bool allows(Use use, std::size_t held_bytes, std::size_t bytes) const;
    // Whether it has more than its share, so that it should take nothing more for this use.
    bool is_over(Use use) const;
    // Counts the change of a charge here, in its store and in the pool.
    void change(Use use, std::size_t from_bytes, std::size_t to_bytes) {
        const std::size_t own_bytes = balance.change(use, from_bytes, to_bytes);
        const std::size_t store_bytes = of_store->balance.change(use, from_bytes, to_bytes);
        pool->balance.change(use, from_bytes, to_bytes);
        if (use == Use::write) {
            pool->writing_accounts += int{own_bytes != 0} - int{own_bytes + from_bytes != to_bytes};
            pool->writing_stores +=
                int{store_bytes != 0} - int{store_bytes + from_bytes != to_bytes};
        }
    }
    bool is_light() const { return pool->is_light(tenant().balance); }
    // Records for metrics and the log that the node has refused or ended a connection or watch.
    void count_rejection(ClientLimit limit) const;

    const UserId user;
    const fsm::StoreId store;
    const std::shared_ptr<PoolState> pool;
    const std::shared_ptr<Holdings> of_store;
    std::atomic<bool> is_only_user{user == unauthenticated_user};  // of its store
    std::atomic<std::size_t> watches{0};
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
