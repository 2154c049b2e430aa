#include "fsm/etcd/txn.h"

#include <algorithm>
#include <compare>
#include <set>
#include <string_view>

#include "fsm/etcd/leases.h"
#include "fsm/text.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

namespace {

using etcdserverpb::Compare;
using etcdserverpb::RangeRequest;
using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;
using Branch = google::protobuf::RepeatedPtrField<RequestOp>;

Refusal etcd_put_fault(const etcdserverpb::PutRequest& put) {
    return put.key().empty()                            ? Refusal::no_key
           : put.ignore_value() && !put.value().empty() ? Refusal::value_provided
           : put.ignore_lease() && put.lease() != 0     ? Refusal::lease_provided
                                                        : content_fault(put.key(), put.value());
}

Refusal range_fault(const RangeRequest& range) {
    const bool is_sort_known = RangeRequest::SortOrder_IsValid(range.sort_order()) &&
                               RangeRequest::SortTarget_IsValid(range.sort_target());
    return range.key().empty() ? Refusal::no_key
           : is_sort_known     ? Refusal::none
                               : Refusal::invalid_sort;
}

// The first fault of a single part, in etcd's order. Subtracts the parts from `size_left`.
Refusal part_fault(const TxnRequest& txn, int list_size_max, std::size_t& size_left) {
    const int longest = std::max({txn.compare_size(), txn.success_size(), txn.failure_size()});
    const int parts = txn.compare_size() + txn.success_size() + txn.failure_size();
    const auto size = static_cast<std::size_t>(parts);
    if (longest > list_size_max || size > size_left) {
        return Refusal::too_many_operations;
    }
    size_left -= size;
    if (std::ranges::any_of(txn.compare(), [](const auto& each) { return each.key().empty(); })) {
        return Refusal::no_key;
    }
    for (const Branch* const branch : {&txn.success(), &txn.failure()}) {
        for (const RequestOp& operation : *branch) {
            Refusal fault = Refusal::no_operation;
            if (operation.has_request_range()) {
                fault = range_fault(operation.request_range());
            } else if (operation.has_request_put()) {
                fault = etcd_put_fault(operation.request_put());
            } else if (operation.has_request_delete_range()) {
                const bool has_key = !operation.request_delete_range().key().empty();
                fault = has_key ? Refusal::none : Refusal::no_key;
            } else if (operation.has_request_txn()) {
                fault = part_fault(operation.request_txn(), list_size_max - longest, size_left);
            }
            if (fault != Refusal::none) {
                return fault;
            }
        }
    }
    return Refusal::none;
}

std::size_t longest_path(const TxnRequest& txn) {
    std::size_t longest = 0;
    for (const Branch* const branch : {&txn.success(), &txn.failure()}) {
        std::size_t size = 0;
        for (const RequestOp& operation : *branch) {
            size += operation.has_request_txn() ? longest_path(operation.request_txn()) : 1;
        }
        longest = std::max(longest, size);
    }
    return longest;
}

Refusal size_or_part_fault(const TxnRequest& txn, int ops_max) {
    std::size_t size_left = txn_size_max(ops_max);
    const Refusal fault = part_fault(txn, ops_max, size_left);
    return fault == Refusal::none && longest_path(txn) > txn_path_size_max(ops_max)
               ? Refusal::too_many_operations
               : fault;
}

// What some operations can write.
struct Written {
    std::set<std::string_view> puts;
    NameSet deletes;

    void add(const RequestOp& operation) {
        if (operation.has_request_put()) {
            puts.insert(operation.request_put().key());
        } else if (operation.has_request_delete_range()) {
            deletes.add(range_of(operation.request_delete_range()));
        }
    }
    bool collides_with(const RequestOp& operation) const {
        if (operation.has_request_put()) {
            const std::string_view key = operation.request_put().key();
            return puts.contains(key) || deletes.contains(key);
        }
        const NameRange range = range_of(operation.request_delete_range());
        const auto next = puts.lower_bound(range.first);
        return operation.has_request_delete_range() && next != puts.end() && range.contains(*next);
    }
};

// Whether some way through it puts a key twice, or puts and deletes it.
bool has_duplicate(const TxnRequest& txn) {
    for (const Branch* const branch : {&txn.success(), &txn.failure()}) {
        Written earlier;
        for (const RequestOp& operation : *branch) {
            const auto for_each_part = [&operation](const auto& use) {
                if (operation.has_request_txn()) {
                    for_each_request_op(operation.request_txn(), use);
                } else {
                    use(operation);
                }
            };
            bool collides = operation.has_request_txn() && has_duplicate(operation.request_txn());
            for_each_part(
                [&](const RequestOp& part) { collides = collides || earlier.collides_with(part); });
            if (collides) {
                return true;
            }
            if (&operation != &*branch->rbegin()) {
                for_each_part([&earlier](const RequestOp& part) { earlier.add(part); });
            }
        }
    }
    return false;
}

// With prev_kv, a write also returns values.
Access access_for_write(const auto& request) {
    return request.prev_kv() ? Access::write : Access::write_only;
}

void add_uses(const TxnRequest& txn, std::vector<NameUse>& uses) {
    for (const Compare& compare : txn.compare()) {
        uses.push_back(NameUse::of_range(Access::read, range_of(compare)));
    }
    for (const Branch* const branch : {&txn.success(), &txn.failure()}) {
        for (const RequestOp& operation : *branch) {
            if (operation.has_request_range()) {
                uses.push_back(
                    NameUse::of_range(Access::read, range_of(operation.request_range())));
            } else if (operation.has_request_put()) {
                const etcdserverpb::PutRequest& put = operation.request_put();
                uses.push_back(NameUse::of_range(access_for_write(put), {put.key()}));
            } else if (operation.has_request_txn()) {
                add_uses(operation.request_txn(), uses);
            } else {
                const etcdserverpb::DeleteRangeRequest& remove = operation.request_delete_range();
                uses.push_back(NameUse::of_range(access_for_write(remove), range_of(remove)));
            }
        }
    }
}

// A missing value has zeros. As in etcd, an unknown target is equal and an unknown result holds.
bool holds_for(const Compare& compare, const Stored* stored) {
    const Value value = stored == nullptr ? Value() : stored->value();
    const auto number = [stored](std::uint64_t known) {
        return stored == nullptr ? 0 : static_cast<std::int64_t>(known);
    };
    std::strong_ordering order = std::strong_ordering::equal;
    if (compare.target() == Compare::VERSION) {
        order = number(value.version()) <=> compare.version();
    } else if (compare.target() == Compare::CREATE) {
        order = number(value.create_index()) <=> compare.create_revision();
    } else if (compare.target() == Compare::MOD) {
        order = number(value.index) <=> compare.mod_revision();
    } else if (compare.target() == Compare::VALUE) {
        order = value.bytes.or_empty() <=> std::string_view(compare.value());
    } else if (compare.target() == Compare::LEASE) {
        order = lease_id_of(value.lease.or_empty()) <=> compare.lease();
    }
    return compare.result() == Compare::EQUAL       ? std::is_eq(order)
           : compare.result() == Compare::GREATER   ? std::is_gt(order)
           : compare.result() == Compare::LESS      ? std::is_lt(order)
           : compare.result() == Compare::NOT_EQUAL ? std::is_neq(order)
                                                    : true;
}

bool holds(const Compare& compare, const StateMachine& machine, std::size_t& looked_at) {
    RangeCursor cursor(machine.values(), range_of(compare));
    if (cursor.get() == nullptr) {
        return compare.target() != Compare::VALUE && holds_for(compare, nullptr);
    }
    const std::size_t work = 1 + compare.value().size() / compared_bytes_per_value;
    const std::size_t looked_at_max = txn_looked_at_max(machine.version());
    for (; cursor.get() != nullptr && looked_at <= looked_at_max; cursor.next()) {
        looked_at += work;
        if (!holds_for(compare, cursor.get())) {
            return false;
        }
    }
    return true;
}

void extend_path(const TxnRequest& txn, const StateMachine& machine, TxnPath& path) {
    const bool is_success = std::ranges::all_of(
        txn.compare(), [&](const Compare& each) { return holds(each, machine, path.looked_at); });
    path.successes.push_back(is_success);
    for (const RequestOp& operation : is_success ? txn.success() : txn.failure()) {
        if (operation.has_request_txn()) {
            extend_path(operation.request_txn(), machine, path);
        } else {
            path.operations.push_back(&operation);
        }
    }
}

void add_places(const TxnRequest& txn, std::vector<bool>::const_iterator& success,
                etcdserverpb::TxnResponse& response,
                std::vector<etcdserverpb::ResponseOp*>& places) {
    response.set_succeeded(*success++);
    for (const RequestOp& operation : response.succeeded() ? txn.success() : txn.failure()) {
        etcdserverpb::ResponseOp* const place = response.add_responses();
        if (operation.has_request_txn()) {
            place->mutable_response_txn()->mutable_header();  // empty, as in etcd
            add_places(operation.request_txn(), success, *place->mutable_response_txn(), places);
        } else {
            places.push_back(place);
        }
    }
}

}  // namespace

Refusal txn_fault(const TxnRequest& txn, int ops_max) {
    const Refusal fault = size_or_part_fault(txn, ops_max);
    return fault == Refusal::none && has_duplicate(txn) ? Refusal::duplicate_key : fault;
}

Refusal content_fault(std::string_view key, std::string_view value) {
    return key.empty()                       ? Refusal::no_key
           : key.size() > any_name_bytes_max ? Refusal::key_too_long
           : is_reserved(key)                ? Refusal::reserved_key
           : value.size() > value_bytes_max  ? Refusal::result_too_large
                                             : Refusal::none;
}

bool only_reads(const TxnRequest& txn) {
    bool writes = false;
    for_each_request_op(txn,
                        [&](const auto& each) { writes = writes || !each.has_request_range(); });
    return !writes;
}

bool has_put(const TxnRequest& txn) {
    bool puts = false;
    for_each_request_op(txn, [&](const auto& each) { puts = puts || each.has_request_put(); });
    return puts;
}

std::vector<NameUse> uses_of(const TxnRequest& txn) {
    std::vector<NameUse> uses;
    add_uses(txn, uses);
    return uses;
}

TxnPath choose_path(const TxnRequest& txn, const StateMachine& machine) {
    TxnPath path;
    extend_path(txn, machine, path);
    return path;
}

std::vector<etcdserverpb::ResponseOp*> lay_out(const TxnRequest& txn,
                                               const std::vector<bool>& successes,
                                               etcdserverpb::TxnResponse& response) {
    std::vector<etcdserverpb::ResponseOp*> places;
    auto success = successes.begin();
    add_places(txn, success, response, places);
    return places;
}

}  // namespace cairn::fsm
