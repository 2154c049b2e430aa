#include "server/service/passwords/password_guard.h"

#include <algorithm>
#include <ctime>
#include <future>
#include <system_error>
#include <thread>
#include <tuple>

#include <openssl/crypto.h>
#include <sched.h>
#include <spdlog/fmt/fmt.h>

#include "fsm/tokens.h"
#include "server/base/token_text.h"
#include "server/service/passwords/bcrypt.h"

namespace cairn::server {
namespace {

using VerdictKind = PasswordVerdict::Kind;

constexpr double guesses_at_once = 20;
constexpr double guesses_per_s = 0.2;
// One name alone never reaches the limit of its address.
constexpr double address_failures_at_once = 30;
constexpr double address_failures_per_s = 0.5;
// Enough for a restart of all clients. Beyond this limit, each new password evicts another one.
constexpr std::size_t remembered_passwords_max = fsm::users_max;
constexpr std::size_t waiting_attempts_max = 1024;
constexpr std::size_t remembered_failures_max = 1024;

bool is_same_secret(const std::string& a, const std::string& b) {
    return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

// A wrong password takes one hash, whether or not the user exists.
PasswordVerdict hash_attempt(const PasswordAttempt& attempt) {
    const bool can_be_right = !attempt.password_hash.empty() && !attempt.password.empty() &&
                              attempt.password.find('\0') == std::string::npos;
    std::optional<std::string> salt = attempt.token_salt;
    if (!can_be_right) {
        salt = attempt.password_hash.empty() ? bcrypt_salt(bcrypt_default_cost)
                                             : attempt.password_hash;
        return {salt && bcrypt("", *salt) ? VerdictKind::wrong : VerdictKind::no_bcrypt};
    }
    if (attempt.token_salt.empty()) {
        const std::optional<std::string> hash = bcrypt(attempt.password, attempt.password_hash);
        if (!hash || !is_same_secret(*hash, attempt.password_hash)) {
            return {hash ? VerdictKind::wrong : VerdictKind::no_bcrypt};
        }
        salt = bcrypt_salt(bcrypt_cost_of(attempt.password_hash));
    }
    const std::optional<std::string> key = salt ? bcrypt(attempt.password, *salt) : std::nullopt;
    if (!salt || !key) {
        return {VerdictKind::no_bcrypt};
    }
    std::string token = make_password_token(*key);
    if (!attempt.token_salt.empty() && !is_same_secret(token_hash(token), attempt.token_hash)) {
        return {VerdictKind::wrong};
    }
    return {VerdictKind::right, std::move(token), std::move(*salt)};
}

// Even an idle thread slows the others, which share the hardware of its core. So it rests three
// times as long as it has computed.
void pause_after_guess() {
    constexpr std::chrono::seconds pause_max{1};  // a node that stops waits for this thread
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    const auto computed =
        std::chrono::seconds(used.tv_sec) + std::chrono::nanoseconds(used.tv_nsec);
    std::this_thread::sleep_for(std::min<std::chrono::nanoseconds>(3 * computed, pause_max));
}

// Hashes at idle priority, on a new thread. A thread can't raise its priority again, and must hold
// no lock while its priority is low.
PasswordVerdict hash_attempt_when_idle(const PasswordAttempt& attempt) {
    const auto run = [&attempt] {
        const sched_param none{};
        // If the system forbids this, the hash runs at normal priority.
        std::ignore = ::sched_setscheduler(0, SCHED_IDLE, &none);
        PasswordVerdict verdict = hash_attempt(attempt);
        if (verdict.kind == VerdictKind::wrong) {
            pause_after_guess();
        }
        return verdict;
    };
    try {
        return std::async(std::launch::async, run).get();
    } catch (const std::system_error&) {  // the process may start no more threads
        return {VerdictKind::busy};
    }
}

}  // namespace

PasswordGuard::PasswordGuard()
    : known_names_(guesses_at_once, guesses_per_s),
      unknown_names_(guesses_at_once, guesses_per_s),
      signed_in_users_(guesses_at_once, guesses_per_s),
      addresses_(address_failures_at_once, address_failures_per_s),
      all_failures_(address_failures_at_once, 1.5 * guesses_per_s),
      key_(make_token()) {}

std::pair<RateLimit&, std::uint64_t> PasswordGuard::guess_limit_of(const PasswordAttempt& attempt) {
    if (attempt.is_signed_in) {
        return {signed_in_users_, attempt.user + attempt.store};
    }
    const std::uint64_t key = fsm::token_id_of(token_hash(
        fmt::format("{} {} {} {}", key_, attempt.address_key, attempt.store, attempt.name)));
    return {attempt.user != 0 ? known_names_ : unknown_names_, key};
}

bool PasswordGuard::is_address_throttled(const PasswordAttempt& attempt) {
    return !attempt.is_signed_in &&
           addresses_.is_reached(attempt.address_key, std::chrono::steady_clock::now());
}

std::optional<PasswordVerdict> PasswordGuard::admit(Pending& pending) {
    const PasswordAttempt& attempt = pending.attempt;
    pending.digest = token_hash(
        key_ + token_hash(fmt::format("{} {} {} {}", attempt.store, attempt.password_hash,
                                      token_hash(attempt.name), attempt.password)));
    const auto [limit, key] = guess_limit_of(attempt);
    const std::lock_guard lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    // This comes before the cache, which would otherwise confirm a right guess at any rate.
    if (limit.is_reached(key, now) || (attempt.user == 0 && is_address_throttled(attempt))) {
        return PasswordVerdict{VerdictKind::throttled};
    }
    if (std::optional<PasswordVerdict> known = recall(pending)) {
        return known;
    }
    // Programs retry an outdated password without end. That costs no hash, so it must not use up
    // the limits that others share.
    if (failures_.contains(pending.digest) && !is_address_throttled(attempt)) {
        limit.admits(key, now);
        return PasswordVerdict{VerdictKind::wrong};
    }
    pending.is_counted = !waiting_.contains(pending.digest) && limit.admits(key, now);
    if (is_address_throttled(attempt)) {
        return PasswordVerdict{VerdictKind::throttled};
    }
    // Signed-in clients have a thread of their own, so other clients must not fill their share of
    // the queue.
    if (waiting_.size() >= (attempt.is_signed_in ? 2 : 1) * waiting_attempts_max) {
        return PasswordVerdict{VerdictKind::busy};
    }
    waiting_.insert(pending.digest);
    return std::nullopt;
}

PasswordVerdict PasswordGuard::verify(const Pending& pending, bool gives_up) {
    PasswordVerdict verdict = gives_up ? PasswordVerdict{VerdictKind::busy} : decide(pending);
    const auto [limit, key] = guess_limit_of(pending.attempt);
    const std::lock_guard lock(mutex_);
    const auto now = std::chrono::steady_clock::now();
    waiting_.erase(waiting_.find(pending.digest));
    if (verdict.kind == VerdictKind::right) {
        remember(pending, verdict);
        if (pending.is_counted) {
            limit.refund(key, now);
        }
    } else if (verdict.kind == VerdictKind::wrong) {
        if (!pending.is_counted) {
            limit.admits(key, now);
        }
        addresses_.admits(pending.attempt.address_key, now);
        all_failures_.admits(0, now);
        if (failures_.size() == remembered_failures_max) {
            failures_.erase(failures_.begin());  // digests are random
        }
        failures_.insert(pending.digest);
    }
    return verdict;
}

PasswordVerdict PasswordGuard::decide(const Pending& pending) {
    const PasswordAttempt& attempt = pending.attempt;
    const auto [limit, key] = guess_limit_of(attempt);
    {
        const std::lock_guard lock(mutex_);
        if (std::optional<PasswordVerdict> known = recall(pending)) {
            return std::move(*known);
        }
    }
    const auto now = std::chrono::steady_clock::now();
    if (is_address_throttled(attempt) || (!pending.is_counted && limit.is_reached(key, now))) {
        return {VerdictKind::throttled};
    }
    if (now >= attempt.deadline) {
        return {VerdictKind::busy};
    }
    // Guesses from many addresses must not take the processor from the clients that are signed in.
    return !attempt.is_signed_in && all_failures_.is_reached(0, now)
               ? hash_attempt_when_idle(attempt)
               : hash_attempt(attempt);
}

// A cached token that isn't stored yet is valid only while the user table is unchanged. Otherwise a
// token that has ended could become valid again.
std::optional<PasswordVerdict> PasswordGuard::recall(const Pending& pending) const {
    const PasswordAttempt& attempt = pending.attempt;
    const auto found = remembered_.find({attempt.store, attempt.user});
    if (found == remembered_.end() || !is_same_secret(found->second.digest, pending.digest)) {
        return std::nullopt;
    }
    const Remembered& known = found->second;
    const bool is_current = attempt.token_salt.empty()
                                ? known.users_revision == attempt.users_revision
                                : known.salt == attempt.token_salt;
    return is_current ? std::optional(PasswordVerdict{VerdictKind::right, known.token, known.salt})
                      : std::nullopt;
}

void PasswordGuard::remember(const Pending& pending, const PasswordVerdict& verdict) {
    const std::pair user(pending.attempt.store, pending.attempt.user);
    if (remembered_.size() >= remembered_passwords_max && !remembered_.contains(user)) {
        // Ids are random, so this evicts a random entry.
        const auto next = remembered_.upper_bound(user);
        remembered_.erase(next != remembered_.end() ? next : remembered_.begin());
    }
    remembered_[user] = {pending.digest, verdict.token, verdict.salt,
                         pending.attempt.users_revision};
}

}  // namespace cairn::server
