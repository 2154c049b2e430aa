// What the gateway threads know about the node and its stores without asking.
//
// The Raft thread sets it, and any thread may read it at any time.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/access/tokens.h"
#include "fsm/stores/catalog.h"

namespace cairn::server {

// How much of a store's values a node has loaded since its start.
enum class LoadedValues : std::uint8_t {
    none,  // it began without data, and hasn't caught up with a leader
    some,  // it has earlier values, but its log or its leader has more
    all,   // it has caught up once, or has applied its whole log and has no leader to ask
};

struct StoreView {
    // Whether a client's founding id is known to be that of another store.
    bool is_foreign(std::uint64_t given_id) const {
        return given_id != 0 && founding_id != 0 && given_id != founding_id;
    }

    fsm::StoreId id = fsm::default_store_id;
    std::uint64_t node = 0;
    std::uint64_t cluster_id = 0;  // for etcd's clients, to which each store is a cluster
    std::atomic<std::uint64_t> leader{0};
    std::atomic<std::uint64_t> term{0};
    std::atomic<std::uint64_t> revision{0};  // not before that of any answer to a read, or event
    std::atomic<std::uint64_t> applied_index{0};
    // Tells this store from all others, whose indexes mean something else. 0: not known yet. It
    // changes only from 0.
    std::atomic<std::uint64_t> founding_id{0};
    // The store's quota if that leaves less capacity than the limit for all stores; otherwise 0.
    std::atomic<std::uint64_t> nearer_quota_bytes{0};
    std::atomic<std::uint64_t> cluster_free_bytes{UINT64_MAX};  // under that limit
    std::atomic<fsm::Version> version{0};
    std::atomic<LoadedValues> loaded{LoadedValues::none};
    // For streams, see freshness.h. The time is steady.
    std::atomic<bool> is_cut_off{false};
    std::atomic<bool> is_stuck{false};  // reads fail with Failure::stuck
    std::atomic<std::int64_t> current_until_ns{INT64_MAX};
    // While this is set, NodeView::quiescent_current_until_ns replaces `current_until_ns`.
    std::atomic<bool> is_quiescent{false};
};

// `object` must outlive all copies of the result.
template <class T>
std::shared_ptr<const T> unowned(const T& object) {
    return {std::shared_ptr<void>(), &object};
}

// A store that clients can use. Immutable.
struct VisibleStore {
    std::string name;
    std::shared_ptr<const StoreView> view;
    fsm::SharedTokens tokens;   // null: not known yet
    bool is_suspended = false;  // only for ending streams; the replica refuses requests
};

// The stores and their tokens. It never changes once it is shared.
struct AccessState {
    // Returns null if no store has this name.
    std::shared_ptr<const VisibleStore> find(std::string_view name) const {
        const auto found = std::ranges::lower_bound(stores, name, {}, &VisibleStore::name);
        return found != stores.end() && (*found)->name == name ? *found : nullptr;
    }

    // These turn authentication on, and include the cluster's administrators. Null: not known yet,
    // so nobody can be served who might need one.
    fsm::SharedTokens cluster_tokens;
    std::vector<std::shared_ptr<const VisibleStore>> stores;     // by name; always has `default`
    std::shared_ptr<const fsm::BoundCertificates> certificates;  // never null
};

// The access tokens and the stores, as far as this node has applied the logs.
class TokenView {
 public:
    // Starts like a new cluster: without tokens, and with the store `default`, which has `view`.
    explicit TokenView(std::shared_ptr<const StoreView> view = std::make_shared<StoreView>()) {
        set_single_store(std::make_shared<const fsm::TokenTable>(), std::move(view));
    }

    void set_single_store(const fsm::SharedTokens& tokens, std::shared_ptr<const StoreView> view) {
        set(tokens, {std::make_shared<const VisibleStore>(std::string(fsm::default_store_name),
                                                          std::move(view), tokens)});
    }
    void set(fsm::SharedTokens cluster_tokens,
             std::vector<std::shared_ptr<const VisibleStore>> stores,
             std::shared_ptr<const fsm::BoundCertificates> certificates =
                 std::make_shared<fsm::BoundCertificates>()) {
        auto state = std::make_shared<const AccessState>(
            std::move(cluster_tokens), std::move(stores), std::move(certificates));
        const std::lock_guard lock(mutex_);
        state_.swap(state);
        version_.fetch_add(1, std::memory_order_release);
    }
    // Never null.
    std::shared_ptr<const AccessState> state() const {
        const std::lock_guard lock(mutex_);
        return state_;
    }
    fsm::SharedTokens get() const { return state()->cluster_tokens; }
    // Makes everybody look their callers up again.
    void raise_version() const { version_.fetch_add(1, std::memory_order_release); }
    // Another one after each set().
    std::uint64_t version() const { return version_.load(std::memory_order_acquire); }

 private:
    mutable std::mutex mutex_;
    std::shared_ptr<const AccessState> state_;
    mutable std::atomic<std::uint64_t> version_{0};
};

// The members' HTTP addresses, so that the dashboard of one node can use the others.
class MemberAddresses {
 public:
    // HOST:PORT each, or https://HOST:PORT of a member with TLS; empty ones are ignored.
    void set(std::vector<std::string> addresses) {
        std::erase_if(addresses, [](const std::string& address) { return address.empty(); });
        const std::lock_guard lock(mutex_);
        addresses_ = std::move(addresses);
    }
    template <class Predicate>
    bool any_of(const Predicate& predicate) const {
        const std::lock_guard lock(mutex_);
        return std::ranges::any_of(addresses_, predicate);
    }

 private:
    mutable std::mutex mutex_;
    std::vector<std::string> addresses_;
};

// The default store's view, and what the node has once.
struct NodeView : StoreView {
    // Until this steady time, the node may say that nothing has changed in the store.
    std::int64_t current_until_ns_of(const StoreView& store) const {
        // This time is read before `is_quiescent`, because it may rise once the store has woken.
        const std::int64_t quiescent_ns = quiescent_current_until_ns;
        return store.is_quiescent ? quiescent_ns : store.current_until_ns.load();
    }

    std::atomic<std::int64_t> quiescent_current_until_ns{0};
    std::atomic<std::uint64_t> all_data_bytes{0};  // of all stores
    std::atomic<std::uint64_t> freed_bytes{0};     // what the data has shrunk by in the last minute
    std::atomic<bool> draining{false};
    std::atomic<bool> has_unheard_link{false};  // a member says that it doesn't hear this node
    std::atomic<bool> has_ready_peer{false};    // another member can serve what this one refuses
    MemberAddresses http_addresses;             // of the members, as far as known
    TokenView tokens{unowned<StoreView>(*this)};
};

}  // namespace cairn::server
