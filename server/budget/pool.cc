#include "server/budget/pool.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "fsm/access/tokens.h"

namespace cairn::server {

Ranking::Ranking(const std::vector<SharedAccount>& accounts, Measure measure) : measure_(measure) {
    for (const SharedAccount& account : accounts) {
        const PoolState& pool = *account->pool;
        if (const std::size_t bytes = measure(pool, account->balance); bytes > 0) {
            tenant_bytes_min_ =
                std::max(tenant_bytes_min_, measure(pool, account->tenant().balance) / 2);
            Users& users = users_[account->of_store.get()];
            users.bytes += bytes;
            ++users.count;
        }
    }
}

bool Ranking::is_of_large_tenant(const Account& account) const {
    return measure_(*account.pool, account.tenant().balance) >= tenant_bytes_min_;
}

bool Ranking::is_large_in_tenant(const Account& account) const {
    const auto found = users_.find(&account.tenant());
    return found == users_.end() || measure_(*account.pool, account.balance) >=
                                        found->second.bytes / found->second.count / 2;
}

SharedAccount Pool::account_of(UserId user, fsm::StoreId store) {
    const std::lock_guard lock(mutex_);
    if (accounts_.size() >= prune_at_size_) {
        prune();
    }
    SharedAccount& account = accounts_[{user, store}];
    if (!account) {
        std::shared_ptr<Holdings>& of_store = stores_[user == unauthenticated_user ? 0 : store];
        if (!of_store) {
            of_store = std::make_shared<Holdings>();
        }
        account = std::make_shared<Account>(state_, user, store, of_store);
    }
    return account;
}

void Pool::prune() {
    constexpr std::size_t idle_accounts_max = 512;
    const Period now = current_period();
    std::vector<std::pair<std::uint64_t, Key>> idle;  // with their load
    for (const auto& [key, account] : accounts_) {
        if (account.use_count() == 1) {
            idle.emplace_back(account->activity.load(0, now), key);
        }
    }
    std::ranges::sort(idle, std::greater());
    for (std::size_t rank = 0; rank < idle.size(); ++rank) {
        if (const auto [load, key] = idle[rank]; load == 0 || rank >= idle_accounts_max) {
            if (const Activity& activity = accounts_.at(key)->activity; activity.is_token()) {
                former_tokens_[key.first] = activity.last_used_s();
            }
            accounts_.erase(key);
        }
    }
    std::erase_if(stores_, [](const auto& store) { return store.second.use_count() == 1; });
    prune_at_size_ = accounts_.size() + accounts_.size() / 2 + 64;

    if (former_tokens_.size() > 2 * fsm::tokens_max) {
        std::vector<std::pair<UserId, std::int64_t>> all(former_tokens_.begin(),
                                                         former_tokens_.end());
        const auto end = all.begin() + fsm::tokens_max;
        std::ranges::nth_element(all, end, std::greater(),
                                 &std::pair<UserId, std::int64_t>::second);
        former_tokens_ = std::map<UserId, std::int64_t>(all.begin(), end);
    }
}

std::map<UserId, std::int64_t> Pool::former_tokens() const {
    const std::lock_guard lock(mutex_);
    return former_tokens_;
}

std::vector<SharedAccount> Pool::accounts() const {
    const std::lock_guard lock(mutex_);
    std::vector<SharedAccount> all;
    all.reserve(accounts_.size());
    for (const auto& [key, account] : accounts_) {
        all.push_back(account);
    }
    return all;
}

std::optional<Pressure> Pool::pressure(std::uint64_t& seen_denials,
                                       std::chrono::steady_clock::time_point now) const {
    const std::uint64_t before = std::exchange(seen_denials, denials());
    if (seen_denials == before && !is_overdrawn()) {
        return std::nullopt;
    }
    // Pressure cuts no idle watch or connection, so they count only beside much else to give up.
    const auto ranked_bytes = [](const PoolState& pool, const Balance& of) {
        return pool.is_light(of) ? of.transient() : pool.pooled_bytes(of);
    };
    return Pressure{
        .now = now, .ranking = {accounts(), ranked_bytes}, .is_urgent = state_->urgent_queues > 0};
}

std::map<SharedAccount, std::size_t> Pool::connection_levels() const {
    // The memory plan leaves this much for the buffers of sockets.
    const std::size_t bytes_max =
        lasting_bytes_max() + std::min(balance().of(Use::socket), limits().bytes_max / 2);
    // Above the limit, it covers long polls and racing threads. Below, it lets small stores
    // connect.
    const std::size_t margin_bytes = limits().bytes_max / 16;
    if (connected_bytes(balance()) <= bytes_max + margin_bytes) {
        return {};
    }
    const std::vector<SharedAccount> all = accounts();
    std::map<const Holdings*, std::vector<SharedAccount>> by_store;
    for (const SharedAccount& account : all) {
        by_store[account->of_store.get()].push_back(account);
    }
    std::vector<std::uint64_t> sizes;
    sizes.reserve(all.size());
    for (const auto& [store, users] : by_store) {
        sizes.push_back(connected_bytes(store->balance));
    }
    const std::uint64_t store_level = fair_level(sizes, bytes_max - margin_bytes);
    std::map<SharedAccount, std::size_t> levels;
    for (const auto& [store, users] : by_store) {
        sizes.clear();
        for (const SharedAccount& user : users) {
            sizes.push_back(connected_bytes(user->balance));
        }
        const std::uint64_t level = fair_level(sizes, store_level);
        for (const SharedAccount& user : users) {
            if (connected_bytes(user->balance) > level) {
                levels.emplace(user, level);
            }
        }
    }
    return levels;
}

}  // namespace cairn::server
