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

using VerdictKind = PasswordVerdict::Kind;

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
    using namespace std::chrono_literals;
    const auto key_of = [this](const std::string& text) {
        return fsm::token_id_of(token_hash(key_ + text));
    };
    const std::string name = fmt::format("{} {}", attempt.store, token_hash(attempt.name));
    // A token replaces the address, so that clients without it can't delay its holders.
    const std::string address = attempt.is_signed_in ? name : std::to_string(attempt.address_key);
    const int cost =
        attempt.password_hash.empty() ? bcrypt_default_cost : bcrypt_cost_of(attempt.password_hash);
    auto ticket = std::make_shared<Ticket>();
    ticket->digest = token_hash(
        key_ + token_hash(fmt::format("{} {} {}", name, attempt.password_hash, attempt.password)));
    ticket->of_name = {key_of(address + " " + name), 5s, 20 * 5s};
    // At the default cost, the guesses for one name never delay their whole address.
    const auto step = 2s * (1 << std::max(cost - bcrypt_default_cost, 0));
    ticket->of_address = {key_of(address), step, 30 * 2s};
    // A step lasts about twelve hashes, so guesses get less than a tenth of one core.
    ticket->of_node = {attempt.is_signed_in ? 1U : 0U, 1ms * (1U << cost), 40s};
    ticket->attempt = std::move(attempt);
    return ticket;
}

std::shared_ptr<PasswordQueue::Ticket> PasswordQueue::submit(PasswordAttempt attempt,
                                                             Clock::time_point now) {
    std::shared_ptr<Ticket> ticket = make_ticket(std::move(attempt));
    const std::lock_guard lock(mutex_);
    // Waiting attempts get their turn first. A flood must not scan the queue for each request.
    if (now >= now_ + std::chrono::milliseconds(10)) {
        advance(now);
    }
    if (finish_from_cache(*ticket)) {
        return ticket;
    }
    // An address or a name with many waiting attempts lets others go first, but not forever.
    std::chrono::seconds handicap{0};
    bool is_quiet = !is_delayed({ticket->of_address.key, {}, Clock::duration(1)});
    for (const auto& [position, other] : waiting_) {
        const bool shares_name =
            !ticket->attempt.is_signed_in && other->attempt.name == ticket->attempt.name;
        const bool shares_address = other->of_address.key == ticket->of_address.key;
        handicap += std::chrono::seconds((shares_name ? 1 : 0) + (shares_address ? 1 : 0));
        is_quiet = is_quiet && !shares_address;
    }
    // Half of the node's limit is for addresses that have no guesses and no waiting attempts.
    ticket->of_node.limit *= is_quiet ? 2 : 1;
    waiting_.emplace(now_ + handicap, ticket);
    if (waiting_.size() > waiting_max) {
        finish_ticket(*waiting_.extract(std::prev(waiting_.end())).mapped(), {VerdictKind::busy});
    }
    if (threads_.size() < thread_count_) {
        threads_.emplace_back([this](const std::stop_token& stop) { work(stop); });
    }
    has_work_.notify_one();
    return ticket;
}

void PasswordQueue::withdraw(const std::shared_ptr<Ticket>& ticket) {
    const std::lock_guard lock(mutex_);
    std::erase_if(waiting_, [&ticket](const auto& entry) { return entry.second == ticket; });
}

void PasswordQueue::work(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
        if (!serve(Clock::now())) {
            std::unique_lock lock(mutex_);
            if (waiting_.empty()) {
                has_work_.wait(lock, stop, [this] { return !waiting_.empty(); });
            } else {
                has_work_.wait_for(lock, std::chrono::milliseconds(100));
            }
        }
    }
}

bool PasswordQueue::serve(Clock::time_point now) {
    std::unique_lock lock(mutex_);
    advance(now);
    const auto next = std::ranges::find_if(waiting_, [this](const auto& entry) {
        const Ticket& each = *entry.second;
        return each.may_use_cache && !is_delayed(each.of_node) && !is_delayed(each.of_address) &&
               !hashing_.contains(each.digest);
    });
    if (next == waiting_.end()) {
        return false;
    }
    const std::shared_ptr<Ticket> ticket = waiting_.extract(next).mapped();
    add_debt(ticket->of_address, 1);
    add_debt(ticket->of_node, 1);
    hashing_.insert(ticket->digest);
    lock.unlock();
    PasswordVerdict verdict = hash_attempt(ticket->attempt);
    lock.lock();
    hashing_.erase(ticket->digest);
    if (verdict.kind == VerdictKind::right) {
        remember(*ticket, verdict);
    }
    if (verdict.kind != VerdictKind::wrong) {
        add_debt(ticket->of_name, -static_cast<int>(guesses_.erase(ticket->digest)));
        add_debt(ticket->of_address, -1);
        add_debt(ticket->of_node, -1);
    } else if (const auto guess = guesses_.find(ticket->digest); guess != guesses_.end()) {
        guess->second = true;
    }
    finish_ticket(*ticket, std::move(verdict));
    return true;
}

bool PasswordQueue::is_delayed(const Delay& delay) const {
    const auto debt = debts_.find(delay.key);
    return debt != debts_.end() && debt->second >= now_ + delay.limit;
}

void PasswordQueue::add_debt(const Delay& delay, int steps) {
    Clock::time_point& paid_at = debts_[delay.key];
    paid_at = std::max(paid_at, now_) + steps * delay.step;
}

void PasswordQueue::advance(Clock::time_point now) {
    now_ = std::max(now_, now);
    if (now_ >= prune_at_) {
        prune_at_ = now_ + std::chrono::seconds(1);
        std::erase_if(debts_, [this](const auto& debt) { return debt.second <= now_; });
    }
    std::erase_if(waiting_, [this](const auto& entry) { return finish_from_cache(*entry.second); });
}

// The lack of a quick response shows that a password isn't the cached one. So the delay comes
// before the cache, and a miss counts as a guess even if its client leaves before the hash.
bool PasswordQueue::finish_from_cache(Ticket& ticket) {
    if (!ticket.may_use_cache && is_delayed(ticket.of_name)) {
        return false;
    }
    const bool is_first_look = !std::exchange(ticket.may_use_cache, true);
    const auto guess = guesses_.find(ticket.digest);
    if (std::optional<PasswordVerdict> known = recall(ticket)) {
        finish_ticket(ticket, std::move(*known));
    } else if (guess != guesses_.end() && guess->second) {
        finish_ticket(ticket, {VerdictKind::wrong_again});
    } else if (guess == guesses_.end() && is_first_look) {
        make_room_for_key(guesses_, ticket.digest);
        guesses_[ticket.digest] = false;
        add_debt(ticket.of_name, 1);
    }
    return ticket.is_done;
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

void PasswordQueue::remember(const Ticket& ticket, const PasswordVerdict& verdict) {
    const std::pair user(ticket.attempt.store, ticket.attempt.user);
    make_room_for_key(remembered_, user);
    remembered_[user] = {ticket.digest, verdict.token, verdict.salt, ticket.attempt.users_revision};
}

}  // namespace cairn::server
