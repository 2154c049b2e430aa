#include "server/budget/account.h"

#include <algorithm>
#include <functional>

namespace cairn::server {
namespace {

// An account gets 7/8 of what the others leave. For what can wait or be refused without harm it
// gets 3/4, so that its own new connections and calls still find room.
constexpr std::size_t urgent_factor = 7;
constexpr std::size_t patient_factor = 3;

// No use can take what the others need to finish, and so to give their memory back.
PoolLimits with_own_caps(PoolLimits limits) {
    const std::size_t bytes = limits.bytes_max;
    limits.request_bytes_max =
        std::min({limits.request_bytes_max, limits.buffered_bytes_max / 2, bytes / 3});
    limits.write_bytes_max =
        std::min({limits.write_bytes_max, limits.buffered_bytes_max / 3, bytes / 8});
    limits.events_bytes_max = std::min(limits.events_bytes_max, bytes / 2);
    return limits;
}

}  // namespace

PoolState::PoolState(const PoolLimits& given) : limits(with_own_caps(given)) {}

bool Account::is_in_share(const HeldAmounts& held, std::size_t more, std::size_t limit,
                          std::size_t factor) const {
    if (!pool->has_stores) {
        return is_fair_share(held.user, held.all, more, limit, factor);
    }
    // The store's last charge may end beyond its share, as a user's may.
    const std::size_t store_limit =
        std::max(fair_share(without(held.all, held.store), limit, factor), held.store + more);
    return is_fair_share(held.store, held.all, more, limit, factor) &&
           (is_only_user || is_fair_share(held.user, held.store, more, store_limit, factor));
}

void Account::count_rejection(ClientLimit limit) const {
    Rejections& rejections = pool->rejections.at(static_cast<std::size_t>(limit));
    rejections.last_store = user == unauthenticated_user ? 0 : store;
    ++rejections.count;
}

bool Account::has_allowance(Use use) const {
    const Balance& own = tenant().balance;
    const PoolLimits& limits = pool->limits;
    const Balance& all = pool->balance;
    // The copies of a large write are there only for a moment. Watches and connections have their
    // own cap, and can overdraw a pool that was full before they came.
    const std::size_t ignored =
        all.of(Use::write) + std::min<std::size_t>(all.of(Use::events), pool->freed_bytes);
    // One request of the largest size must not stop a few calls beside it.
    const bool has_few_calls = use == Use::call && own.of(Use::call) <= limits.bytes_max / 256 &&
                               without(own.transient(), own.of(Use::write)) <= limits.bytes_max / 3;
    const std::size_t light_bytes = std::min(limits.bytes_max, limits.events_bytes_max * 2) / 16;
    return (own.transient() <= light_bytes || has_few_calls) &&
           without(all.transient(), ignored) < limits.bytes_max + limits.bytes_max / 8;
}

bool Account::allows(Use use, std::size_t held_bytes, std::size_t bytes) const {
    return bytes <= held_bytes ||
           (use == Use::call && (is_nearly_idle(bytes - held_bytes) || has_allowance(use))) ||
           is_within(use, held_bytes, bytes);
}

// The limit for connections bounds what all such accounts have together. Requests don't count: a
// call is what gives their memory back.
bool Account::is_nearly_idle(std::size_t more_bytes) const {
    const std::size_t bytes_max = pool->limits.bytes_max;
    const auto has_little = [&](const Balance& of, std::size_t unsent_bytes_max) {
        return of.of(Use::response) + of.of(Use::events) <= unsent_bytes_max &&
               of.of(Use::call) + more_bytes <= std::min(4 * call_charge_bytes, bytes_max / 2048);
    };
    return has_little(tenant().balance, bytes_max / 16) ||
           (connections > 0 && has_little(balance, small_buffer_bytes_max));
}

bool Account::is_over(Use use) const {
    return !(use == Use::call && is_nearly_idle(0)) && !has_allowance(use) && !is_within(use, 0, 0);
}

bool Account::is_within(Use use, std::size_t held_bytes, std::size_t bytes) const {
    const PoolLimits& limits = pool->limits;
    const Balance& all = pool->balance;
    const std::size_t ignored = held_bytes + (use == Use::events ? pool->freed_bytes.load() : 0);
    const auto fits_cap = [&](auto size, std::size_t cap, std::size_t factor = urgent_factor) {
        const auto counted = [&](const Balance& of) {
            return without(std::invoke(size, of), ignored);
        };
        const HeldAmounts held{counted(balance), counted(of_store->balance), counted(all)};
        return held.all == 0 || is_in_share(held, std::min(bytes, cap / 8), cap, factor);
    };
    const auto fits_own_cap = [&](std::size_t cap, std::size_t factor = urgent_factor) {
        return fits_cap([use](const Balance& of) { return of.of(use); }, cap, factor);
    };
    const std::size_t lasting_bytes_max = limits.lasting_bytes_max() + pool->loan_bytes;
    switch (use) {
        case Use::connection:
        case Use::socket:
            return fits_cap(&Balance::lasting, lasting_bytes_max);
        case Use::watch:
            return fits_cap(&Balance::lasting, lasting_bytes_max, patient_factor) &&
                   fits_own_cap(limits.lasting_bytes_max(), patient_factor);
        case Use::long_poll:
            return true;  // it has no cap, but leaves less room for connections and watches
        case Use::call:
            return fits_pool(use, held_bytes, bytes);
        case Use::request:
            return fits_own_cap(limits.request_bytes_max) && fits_pool(use, held_bytes, bytes);
        case Use::write:
            // Its request has to finish, however full the pool is. One write can be larger than the
            // cap and wait long at the leader, so one user or store never keeps another out.
            return fits_own_cap(limits.write_bytes_max) ||
                   (balance.of(use) == 0 && pool->writing_accounts <= 1) ||
                   (pool->has_stores && of_store->balance.of(use) == 0 &&
                    pool->writing_stores <= 1);
        case Use::response:
            return (all.of(use) <= held_bytes ||
                    fits_cap(&Balance::buffered, limits.buffered_bytes_max)) &&
                   fits_pool(use, held_bytes, bytes);
        case Use::events:
            return fits_own_cap(limits.events_bytes_max) && fits_pool(use, held_bytes, bytes);
    }
    return false;
}

bool Account::fits_pool(Use use, std::size_t held_bytes, std::size_t bytes) const {
    const std::size_t bytes_max = pool->limits.bytes_max;
    const auto counted = [&](const Balance& of) {
        const std::size_t credit = std::min<std::size_t>(of.of(Use::events), pool->freed_bytes);
        return without(pool->pooled_bytes(of), held_bytes + credit);
    };
    const auto own_bytes = [&](const Balance& of) {
        return of.of(use) > held_bytes ? counted(of) : 0;
    };
    const std::size_t reserved_bytes = is_light() ? 0 : pool->wanted_bytes.load();
    const HeldAmounts held{own_bytes(balance), own_bytes(of_store->balance),
                           counted(pool->balance) + reserved_bytes};
    // Only a tenant's first charge can be larger than its share.
    const bool is_first = (pool->has_stores ? held.store : held.user) == 0;
    return is_in_share(held, is_first ? std::min(bytes, bytes_max / 4) : bytes, bytes_max,
                       use == Use::call ? urgent_factor : patient_factor);
}

}  // namespace cairn::server
