#include "server/budget/pool.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "fsm/tokens.h"

namespace cairn::server {

SharedAccount Pool::account_of(User user) {
    const std::lock_guard lock(mutex_);
    if (accounts_.size() >= prune_at_size_) {
        prune();
    }
    SharedAccount& account = accounts_[user];
    if (!account) {
        account = std::make_shared<Account>(state_, user);
    }
    return account;
}

void Pool::prune() {
    constexpr std::size_t idle_accounts_max = 512;
    const Period now = current_period();
    std::vector<std::pair<std::uint64_t, User>> idle;  // with their load
    for (const auto& [user, account] : accounts_) {
        if (account.use_count() == 1) {
            idle.emplace_back(account->activity.load(0, now), user);
        }
    }
    std::ranges::sort(idle, std::greater());
    for (std::size_t rank = 0; rank < idle.size(); ++rank) {
        if (const auto [load, user] = idle[rank]; load == 0 || rank >= idle_accounts_max) {
            if (const Activity& activity = accounts_.at(user)->activity; activity.is_token()) {
                former_tokens_[user] = activity.last_used_s();
            }
            accounts_.erase(user);
        }
    }
    prune_at_size_ = accounts_.size() + accounts_.size() / 2 + 64;

    if (former_tokens_.size() > 2 * fsm::tokens_max) {
        std::vector<std::pair<User, std::int64_t>> all(former_tokens_.begin(),
                                                       former_tokens_.end());
        const auto end = all.begin() + fsm::tokens_max;
        std::ranges::nth_element(all, end, std::greater(), &std::pair<User, std::int64_t>::second);
        former_tokens_ = std::map<User, std::int64_t>(all.begin(), end);
    }
}

std::map<User, std::int64_t> Pool::former_tokens() const {
    const std::lock_guard lock(mutex_);
    return former_tokens_;
}

std::vector<SharedAccount> Pool::accounts() const {
    const std::lock_guard lock(mutex_);
    std::vector<SharedAccount> all;
    all.reserve(accounts_.size());
    for (const auto& [user, account] : accounts_) {
        all.push_back(account);
    }
    return all;
}

std::optional<Pressure> Pool::pressure(Seen& seen,
                                       std::chrono::steady_clock::time_point now) const {
    const Seen before = std::exchange(seen, {state_->denials, state_->urgent_denials});
    if (seen.denials == before.denials && !is_overdrawn()) {
        return std::nullopt;
    }
    Pressure pressure{
        .now = now, .bytes_min = 1, .is_urgent = seen.urgent_denials != before.urgent_denials};
    for (const SharedAccount& account : accounts()) {
        pressure.bytes_min = std::max(pressure.bytes_min, account->ranked_bytes() / 2);
    }
    return pressure;
}

}  // namespace cairn::server
