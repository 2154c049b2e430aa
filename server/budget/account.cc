#include "server/budget/account.h"

#include <algorithm>

namespace cairn::server {
namespace {

// An account gets 7/8 of what the others leave. For what can wait or be refused without harm it
// gets 3/4, so that its own new connections and calls still find room.
constexpr std::size_t urgent_factor = 7;
constexpr std::size_t patient_factor = 3;

// Threads change the balances one after the other, so a part can be larger than its whole.
std::size_t without(std::size_t whole, std::size_t part) {
    return whole - std::min(whole, part);
}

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

bool Account::has_allowance(Use use) const {
    const PoolLimits& limits = pool->limits;
    const Balance& all = pool->balance;
    // The copies of a large write are there only for a moment. Watches and connections have their
    // own cap, and can overdraw a pool that was full before they came.
    const std::size_t ignored =
        all.of(Use::write) + std::min<std::size_t>(all.of(Use::events), pool->freed_bytes);
    // One request of the largest size must not stop a few calls beside it.
    const bool has_few_calls =
        use == Use::call && balance.of(Use::call) <= limits.bytes_max / 256 &&
        without(balance.transient(), balance.of(Use::write)) <= limits.bytes_max / 3;
    const std::size_t light_bytes = std::min(limits.bytes_max, limits.events_bytes_max * 2) / 16;
    return (balance.transient() <= light_bytes || has_few_calls) &&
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
    return balance.of(Use::response) + balance.of(Use::events) <= bytes_max / 16 &&
           balance.of(Use::call) + more_bytes <= std::min(4 * call_charge_bytes, bytes_max / 2048);
}

bool Account::is_over(Use use) const {
    return !(use == Use::call && is_nearly_idle(0)) && !has_allowance(use) && !is_within(use, 0, 0);
}

bool Account::is_within(Use use, std::size_t held_bytes, std::size_t bytes) const {
    const PoolLimits& limits = pool->limits;
    const Balance& all = pool->balance;
    const std::size_t ignored = held_bytes + (use == Use::events ? pool->freed_bytes.load() : 0);
    const auto fits_cap = [&](std::size_t own_bytes, std::size_t all_bytes, std::size_t cap,
                              std::size_t factor = urgent_factor) {
        return all_bytes <= ignored ||
               is_fair_share(without(own_bytes, ignored), all_bytes - ignored,
                             std::min(bytes, cap / 8), cap, factor);
    };
    const auto fits_own_cap = [&](std::size_t cap) {
        return fits_cap(balance.of(use), all.of(use), cap);
    };
    // These never end by themselves, so a quarter is kept for the rest.
    const std::size_t lasting_bytes_max = limits.bytes_max / 4 * 3;
    switch (use) {
        case Use::connection:
            return fits_cap(balance.lasting(), all.lasting(), lasting_bytes_max);
        case Use::watch:
            return fits_cap(balance.lasting(), all.lasting(), lasting_bytes_max, patient_factor);
        case Use::long_poll:
            return fits_own_cap(limits.long_poll_bytes_max);
        case Use::call:
            return fits_pool(use, held_bytes, bytes);
        case Use::request:
            return fits_own_cap(limits.request_bytes_max) && fits_pool(use, held_bytes, bytes);
        case Use::write:
            // Its request has to finish, however full the pool is. One write can be larger than the
            // cap and wait long at the leader, so one account alone never keeps another out.
            return fits_own_cap(limits.write_bytes_max) ||
                   (balance.of(use) == 0 && pool->writing_accounts <= 1);
        case Use::response:
            return (all.of(use) <= held_bytes ||
                    fits_cap(balance.buffered(), all.buffered(), limits.buffered_bytes_max)) &&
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
        return without(of.total(), held_bytes + credit);
    };
    const std::size_t own_bytes = balance.of(use) > held_bytes ? counted(balance) : 0;
    const std::size_t reserved_bytes = is_light() ? 0 : pool->wanted_bytes.load();
    // Only an account's first charge can be larger than its share.
    return is_fair_share(own_bytes, counted(pool->balance) + reserved_bytes,
                         own_bytes == 0 ? std::min(bytes, bytes_max / 4) : bytes, bytes_max,
                         use == Use::call ? urgent_factor : patient_factor);
}

}  // namespace cairn::server
