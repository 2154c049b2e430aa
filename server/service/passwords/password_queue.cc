#include "server/service/passwords/password_queue.h"

#include <algorithm>
#include <iterator>

#include <openssl/crypto.h>
#include <spdlog/fmt/fmt.h>

#include "fsm/access/tokens.h"
#include "server/base/token_text.h"
#include "server/service/passwords/bcrypt.h"

namespace cairn::server {
namespace {

using namespace std::chrono_literals;
using VerdictKind = PasswordVerdict::Kind;

// How long a guess puts its sender behind the others. Both outlast a round of 100 guessers.
constexpr auto name_penalty = 10min;
constexpr auto hash_penalty = 30s;

// A cache has enough entries for a restart of all clients. Keys are random, so beyond that, this
// evicts a random entry.
void make_room_for_key(auto& cache, const auto& key) {
    if (cache.size() >= fsm::users_max && !cache.contains(key)) {
        const auto next = cache.upper_bound(key);
        cache.erase(next != cache.end() ? next : cache.begin());
    }
}

bool is_same_secret(const std::string& a, const std::string& b) {
    return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

// A wrong password takes one hash, whether or not the user exists.
PasswordVerdict hash_attempt(const PasswordAttempt& attempt) {
    const bool can_be_right = !attempt.password_hash.empty() && !attempt.password.empty() &&
                              !attempt.password.contains('\0');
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

void finish_ticket(PasswordQueue::Ticket& ticket, PasswordVerdict verdict) {
    ticket.verdict = std::move(verdict);
    ticket.is_done = true;
}

}  // namespace

PasswordQueue::PasswordQueue(unsigned thread_count)
    : key_(make_token()), thread_count_(thread_count) {}

unsigned PasswordQueue::default_thread_count() {
    return std::clamp(std::thread::hardware_concurrency() / 2, 2U, 8U);
}

std::shared_ptr<PasswordQueue::Ticket> PasswordQueue::make_ticket(PasswordAttempt attempt) const {
    const auto key_of = [this](const std::string& text) {
        return fsm::token_id_of(token_hash(key_ + text));
    };
    const std::string name = token_hash(attempt.store_name) + token_hash(attempt.name);
    // A token replaces the address, so that clients without it can't delay its holders.
    const std::string address = attempt.is_signed_in ? name : std::to_string(attempt.address_key);
    const int cost =
        attempt.password_hash.empty() ? bcrypt_default_cost : bcrypt_cost_of(attempt.password_hash);
    auto ticket = std::make_shared<Ticket>();
    ticket->digest =
        token_hash(key_ + token_hash(fmt::format("{} {} {} {}", name, attempt.store,
                                                 attempt.password_hash, attempt.password)));
    ticket->retry_key = key_of("retry " + address + ticket->digest);
    // One address alone never delays a name at the others.
    ticket->of_pair = {key_of("pair " + address + name), 5s, 20 * 5s};
    ticket->of_name = {key_of((attempt.is_signed_in ? "token " : "name ") + name), 5s, 28 * 5s};
    ticket->of_name_at_home = {key_of("home " + name), 5s, 12 * 5s};
    // At the default cost, the guesses for one name never delay their whole address.
    const auto step = 2s * (1 << std::max(cost - bcrypt_default_cost, 0));
    ticket->of_address = {key_of("address " + address), step, 30 * 2s};
    ticket->attempt = std::move(attempt);
    return ticket;
}

std::shared_ptr<PasswordQueue::Ticket> PasswordQueue::submit(PasswordAttempt attempt,
                                                             Clock::time_point now) {
    std::shared_ptr<Ticket> ticket = make_ticket(std::move(attempt));
    const std::lock_guard lock(mutex_);
    // Waiting attempts get their turn first. A flood must not sort the queue for each request.
    if (now >= now_ + 10ms) {
        advance(now);
    }
    const auto earlier = places_.extract(ticket->retry_key);
    ticket->arrived_at = earlier ? earlier.mapped() : now_;
    admit(*ticket);
    if (ticket->is_done) {
        return ticket;
    }
    const bool waits_for_name = !ticket->may_use_cache && !homes_.contains(ticket->of_pair.key);
    for (const auto& [arrived_at, other] : waiting_) {
        ticket->crowd += other->of_address.key == ticket->of_address.key ? 1 : 0;
        ticket->crowd += waits_for_name && other->of_name.key == ticket->of_name.key ? 1 : 0;
    }
    place_of(ticket->may_use_cache ? ticket->of_address.key : ticket->of_pair.key);
    waiting_.emplace(ticket->arrived_at, ticket);
    if (waiting_.size() > waiting_max) {
        const auto crowded = std::ranges::max_element(
            waiting_, {}, [](const auto& entry) { return entry.second->crowd; });
        finish_ticket(*waiting_.extract(crowded).mapped(), {VerdictKind::delayed});
    }
    if (threads_.size() < thread_count_) {
        threads_.emplace_back([this](const std::stop_token& stop) { work(stop); });
    }
    has_work_.notify_one();
    return ticket;
}

VerdictKind PasswordQueue::withdraw(const std::shared_ptr<Ticket>& ticket) {
    const std::lock_guard lock(mutex_);
    if (std::erase_if(waiting_, [&](const auto& entry) { return entry.second == ticket; }) != 0) {
        place_of(ticket->retry_key) = ticket->arrived_at;
    }
    return ticket->may_use_cache && !is_delayed(ticket->of_address) ? VerdictKind::busy
                                                                    : VerdictKind::delayed;
}

void PasswordQueue::work(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
        if (!serve(Clock::now())) {
            std::unique_lock lock(mutex_);
            if (waiting_.empty()) {
                has_work_.wait(lock, stop, [this] { return !waiting_.empty(); });
            } else {
                has_work_.wait_for(lock, 100ms);
            }
        }
    }
}

bool PasswordQueue::serve(Clock::time_point now) {
    std::unique_lock lock(mutex_);
    advance(now);
    auto next = waiting_.end();
    Clock::time_point next_place = Clock::time_point::max();
    for (auto entry = waiting_.begin(); entry != waiting_.end(); ++entry) {
        const Ticket& each = *entry->second;
        if (each.may_use_cache && !is_delayed(each.of_address) && !hashing_.contains(each.digest) &&
            place_of(each.of_address.key) < next_place) {
            next = entry;
            next_place = place_of(each.of_address.key);
        }
    }
    if (next == waiting_.end()) {
        return false;
    }
    const std::shared_ptr<Ticket> ticket = waiting_.extract(next).mapped();
    place_of(ticket->of_address.key) = std::max(next_place, now_) + 1ns;
    add_debt(ticket->of_address, 1);
    hashing_.insert(ticket->digest);
    lock.unlock();
    PasswordVerdict verdict = hash_attempt(ticket->attempt);
    lock.lock();
    hashing_.erase(ticket->digest);
    record(*ticket, verdict);
    finish_ticket(*ticket, std::move(verdict));
    return true;
}

void PasswordQueue::record(const Ticket& ticket, const PasswordVerdict& verdict) {
    const auto guess = guesses_.find(ticket.digest);
    if (verdict.kind == VerdictKind::wrong) {
        place_of(ticket.of_address.key) = now_ + hash_penalty;
        if (guess != guesses_.end()) {
            guess->second.is_wrong = true;
        }
        return;
    }
    add_debt(ticket.of_address, -1);
    if (guess != guesses_.end()) {
        add_debt(guess->second.of_pair, -1);
        add_debt(guess->second.of_name, -1);
        guesses_.erase(guess);
    }
    if (verdict.kind == VerdictKind::right) {
        const std::pair user(ticket.attempt.store, ticket.attempt.user);
        make_room_for_key(remembered_, user);
        remembered_[user] = {ticket.digest, verdict.token, verdict.salt,
                             ticket.attempt.users_revision};
        add_home(ticket);
    }
}

void PasswordQueue::add_home(const Ticket& ticket) {
    if (!ticket.attempt.is_signed_in) {
        make_room_for_key(homes_, ticket.of_pair.key);
        homes_.insert(ticket.of_pair.key);
    }
    place_of(ticket.of_pair.key) = {};
}

bool PasswordQueue::is_delayed(const Delay& delay) const {
    const auto debt = debts_.find(delay.key);
    return debt != debts_.end() && debt->second >= now_ + delay.limit;
}

void PasswordQueue::add_debt(const Delay& delay, int steps) {
    Clock::time_point& paid_at = debts_[delay.key];
    paid_at = std::max(paid_at, now_) + steps * delay.step;
}

PasswordQueue::Clock::time_point& PasswordQueue::place_of(std::uint64_t key) {
    make_room_for_key(places_, key);
    return places_.try_emplace(key, now_).first->second;
}

void PasswordQueue::advance(Clock::time_point now) {
    now_ = std::max(now_, now);
    if (now_ >= prune_at_) {
        prune_at_ = now_ + 1s;
        std::erase_if(debts_, [this](const auto& debt) { return debt.second <= now_; });
    }
    std::multimap<Clock::time_point, Ticket*> candidates;
    for (const auto& [arrived_at, ticket] : waiting_) {
        if (ticket->may_use_cache) {
            finish_from_cache(*ticket);
        } else if (open_limit(*ticket) != nullptr) {
            candidates.emplace(place_of(ticket->of_pair.key), ticket.get());
        }
    }
    for (const auto& [place, ticket] : candidates) {
        admit(*ticket);
    }
    std::erase_if(waiting_, [](const auto& entry) { return entry.second->is_done.load(); });
}

const PasswordQueue::Delay* PasswordQueue::open_limit(const Ticket& ticket) const {
    if (is_delayed(ticket.of_pair)) {
        return nullptr;
    }
    if (homes_.contains(ticket.of_pair.key) && !is_delayed(ticket.of_name_at_home)) {
        return &ticket.of_name_at_home;
    }
    return is_delayed(ticket.of_name) ? nullptr : &ticket.of_name;
}

// The lack of a quick response shows that a password isn't the cached one. So the delay comes
// before the cache, and a miss counts as a guess even if its client leaves before the hash.
void PasswordQueue::admit(Ticket& ticket) {
    const Delay* const of_name = open_limit(ticket);
    if (of_name == nullptr) {
        return;
    }
    ticket.may_use_cache = true;
    finish_from_cache(ticket);
    if (!ticket.is_done && !guesses_.contains(ticket.digest)) {
        make_room_for_key(guesses_, ticket.digest);
        guesses_[ticket.digest] = {ticket.of_pair, *of_name};
        add_debt(ticket.of_pair, 1);
        add_debt(*of_name, 1);
        place_of(ticket.of_pair.key) = now_ + name_penalty;
    }
}

void PasswordQueue::finish_from_cache(Ticket& ticket) {
    if (std::optional<PasswordVerdict> known = recall(ticket)) {
        add_home(ticket);
        finish_ticket(ticket, std::move(*known));
    } else if (const auto guess = guesses_.find(ticket.digest);
               guess != guesses_.end() && guess->second.is_wrong) {
        finish_ticket(ticket, {VerdictKind::wrong_again});
    }
}

// A cached token that isn't stored yet is valid only while the user table is unchanged. Otherwise a
// token that has ended could become valid again.
std::optional<PasswordVerdict> PasswordQueue::recall(const Ticket& ticket) const {
    const PasswordAttempt& attempt = ticket.attempt;
    const auto found = remembered_.find({attempt.store, attempt.user});
    if (found == remembered_.end() || !is_same_secret(found->second.digest, ticket.digest)) {
        return std::nullopt;
    }
    const Remembered& known = found->second;
    const bool is_current = attempt.token_salt.empty()
                                ? known.users_revision == attempt.users_revision
                                : known.salt == attempt.token_salt;
    return is_current ? std::optional(PasswordVerdict{VerdictKind::right, known.token, known.salt})
                      : std::nullopt;
}

}  // namespace cairn::server
