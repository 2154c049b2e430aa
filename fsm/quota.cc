#include "fsm/quota.h"

#include <algorithm>
#include <set>

namespace cairn::fsm {

Status StateMachine::Quota::check(const Token* sender) const {
    for (const Grant* const grant : limits_of(sender)) {
        if (!fits(grant->prefix, grant->max_bytes)) {
            return Status::grant_full;
        }
    }
    const std::uint64_t bytes_max = is_cluster_full_ ? 0 : machine_.limits_.data_bytes_max;
    return fits({}, bytes_max) ? Status::ok : Status::store_full;
}

std::vector<QuotaUse> StateMachine::Quota::uses(const Token* sender) const {
    std::vector<QuotaUse> found;
    const auto add = [&](const std::string& prefix, std::uint64_t bytes_max) {
        found.push_back(
            {prefix, free_bytes(prefix, bytes_max), {added_bytes(prefix), freed_bytes(prefix)}});
    };
    for (const Grant* const grant : limits_of(sender)) {
        add(grant->prefix, grant->max_bytes);
    }
    add({}, machine_.limits_.data_bytes_max);
    return found;
}

std::vector<const Grant*> StateMachine::Quota::limits_of(const Token* sender) const {
    std::vector<const Grant*> limits;
    if (sender == nullptr) {
        return limits;
    }
    const auto add = [&limits](const Token& token) {
        for (const Grant& grant : token.grants) {
            if (grant.max_bytes != 0) {
                limits.push_back(&grant);
            }
        }
    };
    if (!sender->bound || sender->bound->size() == 1) {
        add(*sender);
        return limits;
    }
    std::set<TokenId> charged;
    for (const Write::Operation& operation : write_.operations) {
        const auto oldest = std::ranges::find_if(*sender->bound, [&](const auto& token) {
            return token->allows({Access::write, operation.name});
        });
        if (operation.action == Write::Action::put && oldest != sender->bound->end() &&
            charged.insert((*oldest)->id).second) {
            add(**oldest);
        }
    }
    return limits;
}

// From the cheapest question to the most expensive.
bool StateMachine::Quota::fits(std::string_view prefix, std::uint64_t bytes_max) const {
    const std::uint64_t added = added_bytes(prefix);
    if (added == 0 || machine_.values_.usage().bytes + added <= bytes_max) {
        return true;
    }
    const Growth growth{added, freed_bytes(prefix)};
    return growth.fits(0) || growth.fits(free_bytes(prefix, bytes_max));
}

std::uint64_t StateMachine::Quota::free_bytes(std::string_view prefix,
                                              std::uint64_t bytes_max) const {
    return bytes_max - std::min(bytes_max, machine_.values_.usage_of_prefix(prefix).bytes);
}

std::uint64_t StateMachine::Quota::added_bytes(std::string_view prefix) const {
    std::uint64_t added = 0;
    for (const Write::Operation& operation : write_.operations) {
        if (operation.action == Write::Action::put && operation.name.starts_with(prefix)) {
            added += bytes_after(operation);
        }
    }
    return added;
}

std::string_view StateMachine::Quota::lease_after(const Write::Operation& put) const {
    return put.keeps_expiry ? machine_.values_.find(put.name)->lease().or_empty() : put.lease;
}

std::uint64_t StateMachine::Quota::bytes_after(const Write::Operation& put) const {
    return value_overhead_bytes + put.name.size() + put.value.size() + lease_after(put).size() +
           comment_bytes_ + put.move.counted_bytes();
}

std::uint64_t StateMachine::Quota::freed_bytes(std::string_view prefix) const {
    NameSet removed;
    for (const Write::Operation& operation : write_.operations) {
        operation.add_removed(removed);
    }
    std::uint64_t bytes = 0;
    std::set<const Stored*> counted;
    const auto count = [&](const Stored* stored) {
        if (stored != nullptr && stored->name().starts_with(prefix) &&
            (write_.operations.size() == 1 || counted.insert(stored).second)) {
            bytes += stored->data_bytes();
        }
    };
    const auto count_removed = [&](std::string_view name) {
        count(machine_.values_.find(name));
        std::ranges::for_each(machine_.leases_.tied_to(name), count);
    };
    for (const Write::Operation& operation : write_.operations) {
        if (operation.action == Write::Action::put) {
            count(machine_.values_.find(operation.name));
            // A deletion of its lease comes later in the write, or the put would have failed.
            const std::string_view lease = lease_after(operation);
            if (operation.name.starts_with(prefix) && !lease.empty() && removed.contains(lease)) {
                bytes += bytes_after(operation);
            }
        } else if (operation.action == Write::Action::remove) {
            count_removed(operation.name);
        } else if (operation.action == Write::Action::remove_range) {
            for (RangeCursor cursor(machine_.values_, {operation.name, operation.range_end});
                 cursor.get() != nullptr; cursor.next()) {
                count_removed(cursor.get()->name());
            }
        }
    }
    return bytes;
}

}  // namespace cairn::fsm
