#include "server/budget/connection_slot.h"

#include "raft/core/invariant.h"

namespace cairn::server {
namespace {

using SlotOwner = ConnectionSlot::Owner;

std::string_view refusal_detail(ClientLimit limit, SlotOwner owner, bool has_stores) {
    if (limit == ClientLimit::connection_memory) {
        return "This node has no memory for more connections and watches; use another node.";
    }
    if (limit == ClientLimit::connections_per_address) {
        return "There are too many connections from your address (--max-connections-per-address); "
               "close some of them.";
    }
    if (limit != ClientLimit::connection_share || owner == SlotOwner::strangers) {
        return too_many_connections_detail;
    }
    if (has_stores) {
        return "You or your store have too many of this node's connections (--max-connections); "
               "close some of them.";
    }
    return owner == SlotOwner::token
               ? "Your token has too many of this node's connections (--max-connections); close "
                 "some of them."
               : "There are too many connections from your address: it may have 7/8 of "
                 "--max-connections, unless --max-connections-per-address is set. Close some of "
                 "them.";
}

}  // namespace

void ConnectionSlot::release() {
    if (is_taken()) {
        const std::lock_guard lock(account()->pool->connections_mutex);
        release_locked();
    }
}

void ConnectionSlot::release_locked() {
    RAFT_ASSERT(account()->connections > 0 && account()->pool->connections > 0);
    count(-1);
    charge_.set(0);
    buffers_.set(0);
}

std::optional<std::string_view> ConnectionSlot::take(const SharedAccount& account, Owner owner,
                                                     std::uint64_t address_key, bool has_tls) {
    if (is_taken() && account == charge_.account()) {
        return std::nullopt;
    }
    const std::lock_guard lock(account->pool->connections_mutex);
    if (is_taken()) {
        release_locked();
    }
    charge_.set_account(account);
    buffers_.set_account(account);
    address_key_ = address_key;
    if (const std::optional<ClientLimit> limit = refusal(owner);
        limit || !charge_.try_set(connection_charge_bytes(has_tls))) {
        exceeded_limit_ = limit.value_or(ClientLimit::connection_memory);
        return refusal_detail(exceeded_limit_, owner, account->pool->has_stores);
    }
    count(1);
    return std::nullopt;
}

std::optional<ClientLimit> ConnectionSlot::refusal(Owner owner) const {
    const Account& own = *account();
    const PoolState& pool = *own.pool;
    // Connections without a token may be anybody's, so they leave as many as they have.
    const auto allows = [&](const HeldAmounts& held, std::size_t limit) {
        return owner == Owner::strangers ? is_fair_share(held.user + 1, held.all, 1, limit, 1)
                                         : own.is_in_share(held, 1, limit, 7);
    };
    if (pool.connections >= pool.limits.connections_max) {
        return ClientLimit::connections;
    }
    HeldAmounts held{own.connections, own.of_store->connections, pool.connections};
    if (const std::optional<std::size_t> limit = pool.limits.connections_per_address_max) {
        const auto count_of = [&](const Holdings* holder) {
            const auto found = pool.connections_by_address.find({address_key_, holder});
            return found == pool.connections_by_address.end() ? 0 : found->second;
        };
        HeldAmounts of_address{count_of(&own), count_of(own.of_store.get()), count_of(nullptr)};
        if (owner == Owner::address) {  // the operator has said what one user gets
            held.user = of_address.user = of_address.store = 0;
        }
        if (!allows(of_address, *limit)) {
            return ClientLimit::connections_per_address;
        }
    }
    return allows(held, pool.limits.connections_max) ? std::nullopt
                                                     : std::optional(ClientLimit::connection_share);
}

void ConnectionSlot::count(int change) const {
    Account& own = *account();
    PoolState& pool = *own.pool;
    const auto added = static_cast<std::size_t>(change);
    pool.connections += added;
    own.connections += added;
    own.of_store->connections += added;
    if (pool.limits.connections_per_address_max) {
        for (const Holdings* holder :
             std::array<const Holdings*, 3>{nullptr, &own, own.of_store.get()}) {
            std::size_t& of_address = pool.connections_by_address[{address_key_, holder}];
            of_address += added;
            if (of_address == 0) {
                pool.connections_by_address.erase({address_key_, holder});
            }
        }
    }
}

}  // namespace cairn::server
