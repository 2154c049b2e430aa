#include "server/budget/connection_slot.h"

namespace cairn::server {
namespace {

using SlotOwner = ConnectionSlot::Owner;

constexpr std::string_view too_many_from_address =
    "There are too many connections from your address (--max-connections-per-address); close some "
    "of them.";

std::string_view too_many_of(SlotOwner owner) {
    return owner == SlotOwner::token
               ? "Your token has too many of this node's connections (--max-connections); close "
                 "some of them."
           : owner == SlotOwner::address
               ? "There are too many connections from your address: it may have 7/8 of "
                 "--max-connections, unless --max-connections-per-address is set. Close some of "
                 "them."
               : too_many_connections_detail;
}

// Connections without a token may be anybody's, so they leave as many as they have.
bool allows_connection(SlotOwner owner, std::size_t own, std::size_t all, std::size_t limit) {
    return owner == SlotOwner::strangers ? is_fair_share(own + 1, all, 1, limit, 1)
                                         : is_fair_share(own, all, 1, limit, 7);
}

}  // namespace

ConnectionSlot::~ConnectionSlot() {
    if (is_taken()) {
        const std::lock_guard lock(account()->pool->connections_mutex);
        count(-1);
    }
}

std::optional<std::string_view> ConnectionSlot::take(const SharedAccount& account, Owner owner,
                                                     std::uint64_t address_key, bool has_tls) {
    if (is_taken() && account == charge_.account()) {
        return std::nullopt;
    }
    const std::lock_guard lock(account->pool->connections_mutex);
    if (is_taken()) {
        count(-1);
        charge_.set(0);
    }
    charge_.set_account(account);
    address_key_ = address_key;
    if (const std::optional<std::string_view> why = refusal(owner)) {
        return why;
    }
    if (!charge_.try_set(connection_charge_bytes(has_tls))) {
        return "This node has no memory for more connections and watches; use another node.";
    }
    count(1);
    return std::nullopt;
}

std::optional<std::string_view> ConnectionSlot::refusal(Owner owner) const {
    const PoolState& pool = *account()->pool;
    if (pool.connections >= pool.limits.connections_max) {
        return too_many_connections_detail;
    }
    if (const std::optional<std::size_t> limit = pool.limits.connections_per_address_max) {
        const auto count_of = [&](std::optional<User> user) {
            const auto found = pool.connections_by_address.find({address_key_, user});
            return found == pool.connections_by_address.end() ? 0 : found->second;
        };
        if (owner == Owner::address) {  // the operator has said what one user gets
            return count_of({}) < *limit ? std::nullopt : std::optional(too_many_from_address);
        }
        if (!allows_connection(owner, count_of(account()->user), count_of({}), *limit)) {
            return too_many_from_address;
        }
    }
    const bool is_allowed = allows_connection(owner, account()->connections, pool.connections,
                                              pool.limits.connections_max);
    return is_allowed ? std::nullopt : std::optional(too_many_of(owner));
}

void ConnectionSlot::count(int change) const {
    PoolState& pool = *account()->pool;
    const auto added = static_cast<std::size_t>(change);
    pool.connections += added;
    account()->connections += added;
    if (pool.limits.connections_per_address_max) {
        for (const std::optional<User> user :
             {std::optional<User>(), std::optional(account()->user)}) {
            std::size_t& of_address = pool.connections_by_address[{address_key_, user}];
            of_address += added;
            if (of_address == 0) {
                pool.connections_by_address.erase({address_key_, user});
            }
        }
    }
}

}  // namespace cairn::server
