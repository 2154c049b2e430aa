#include "server/budget/pool.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

SharedAccount Pool::account_of(User user) {
    const std::lock_guard lock(mutex_);
    if (accounts_.size() >= prune_at_size_) {
        std::erase_if(accounts_, [](const auto& entry) { return entry.second.use_count() == 1; });
        prune_at_size_ = 2 * accounts_.size() + 64;
    }
    SharedAccount& account = accounts_[user];
    if (!account) {
        account = std::make_shared<Account>(state_, user);
    }
    return account;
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
        pressure.bytes_min = std::max(pressure.bytes_min, account->balance.transient() / 2);
    }
    return pressure;
}

}  // namespace cairn::server
