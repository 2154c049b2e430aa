#include "fsm/etcd/txn_plan.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "fsm/etcd/leases.h"
#include "fsm/etcd/txn_reader.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

// As in etcd, the faults of puts come first.
TxnPlan::TxnPlan(const etcdserverpb::TxnRequest& txn, const StateMachine& machine,
                 const Token* sender)
    : machine_(machine), sender_(sender), path_(choose_path(txn, machine)) {
    const bool is_alone = txn.compare_size() == 0 && path_.operations.size() == 1;
    refuse(path_.looked_at > txn_looked_at_max(machine_.version()) ? Refusal::too_many_keys
                                                                   : Refusal::none);
    for (const etcdserverpb::RequestOp* const operation : path_.operations) {
        if (operation->has_request_put()) {
            refuse(check_put(operation->request_put(), is_alone));
        }
    }
    for (const etcdserverpb::RequestOp* const operation : path_.operations) {
        if (refusal_ != Refusal::none) {
            return;
        }
        if (operation->has_request_put()) {
            add_put(operation->request_put());
        } else if (operation->has_request_range()) {
            add_range(operation->request_range());
        } else {
            add_delete(operation->request_delete_range());
        }
    }
    if (returned_bytes_ > std::max(largest_bytes_, returned_bytes_max)) {
        refuse(Refusal::result_too_large);
    }
}

// If both are missing, etcd names the lease of a single put, and the key in a transaction.
Refusal TxnPlan::check_put(const etcdserverpb::PutRequest& put, bool is_alone) {
    const StoredValues& values = machine_.values();
    const bool lacks_key =
        (put.ignore_value() || put.ignore_lease()) && values.find(put.key()) == nullptr;
    const Stored* const lease = put.lease() == 0 ? nullptr : values.find(lease_name(put.lease()));
    is_forbidden_ =
        is_forbidden_ || (lease != nullptr && !may_change_lease(sender_, *lease, false, machine_));
    if (put.lease() != 0 && lease == nullptr && (is_alone || !lacks_key)) {
        return Refusal::lease_not_found;
    }
    return lacks_key ? Refusal::key_not_found : Refusal::none;
}

void TxnPlan::add_put(const etcdserverpb::PutRequest& put) {
    Write::Operation& operation =
        write_.operations.emplace_back(Write::Operation{.action = Write::Action::put,
                                                        .name = put.key(),
                                                        .value = put.value(),
                                                        .keeps_expiry = put.ignore_lease()});
    if (put.lease() != 0) {
        operation.lease = lease_names_.emplace_front(lease_name(put.lease()));
    }
    const Stored* const stored =
        put.ignore_value() || put.prev_kv() ? machine_.values().find(put.key()) : nullptr;
    if (stored != nullptr && put.ignore_value()) {
        operation.shared_value = stored->bytes();
        operation.value = *operation.shared_value;
    }
    if (stored != nullptr && put.prev_kv()) {
        count_returned(stored->name().size() + stored->bytes().size());
    }
}

void TxnPlan::add_delete(const etcdserverpb::DeleteRangeRequest& remove) {
    const NameRange names = range_of(remove);
    write_.operations.push_back(
        {.action = Write::Action::remove_range, .name = names.first, .range_end = names.end});
    for (RangeCursor cursor(machine_.values(), names); cursor.get() != nullptr; cursor.next()) {
        const Stored& stored = *cursor.get();
        deleted_ += 1 + machine_.leases().tied_count(stored.name());
        if (deleted_ > etcd_keys_max(machine_.version())) {
            return refuse(Refusal::too_many_keys);
        }
        if (remove.prev_kv()) {
            count_returned(stored.name().size() + stored.bytes().size());
        }
    }
}

void TxnPlan::index_writes() {
    for (; indexed_ < write_.operations.size(); ++indexed_) {
        const Write::Operation& operation = write_.operations[indexed_];
        has_written_ = has_written_ || operation.writes();
        if (operation.action == Write::Action::put) {
            put_bytes_.emplace(operation.name, operation.value.size());
        }
    }
}

void TxnPlan::add_range(const etcdserverpb::RangeRequest& range) {
    refuse(revision_fault(range, machine_));
    index_writes();
    if (range.revision() > 0 &&
        (has_written_ || std::cmp_less(range.revision(), machine_.revision()))) {
        refuse(Refusal::writes_and_reads_past);
    }
    write_.operations.push_back({.action = Write::Action::check});
    if (range.count_only()) {
        return;
    }
    const NameRange names = range_of(range);
    const std::size_t limit = range.limit() > 0 ? static_cast<std::size_t>(range.limit()) : 0;
    const bool ends_early = limit != 0 && !is_sorted(range) && !is_filtered(range);
    const bool compares_values = range.sort_target() == etcdserverpb::RangeRequest::VALUE;
    std::vector<std::size_t> sizes;  // of all that it might return
    const auto add = [&](std::string_view name, std::size_t bytes) {
        sizes.push_back(name.size() + (range.keys_only() ? 0 : bytes));
        path_.looked_at += 1 + (compares_values ? bytes / compared_bytes_per_value : 0);
    };
    for (RangeCursor cursor(machine_.values(), names);
         cursor.get() != nullptr && path_.looked_at <= txn_looked_at_max(machine_.version()) &&
         !(ends_early && sizes.size() >= limit + deleted_);
         cursor.next()) {
        add(cursor.get()->name(), cursor.get()->bytes().size());
    }
    for (auto put = put_bytes_.lower_bound(names.first);
         put != put_bytes_.end() && names.ends_after(put->first); ++put) {
        sizes.resize(names.is_one() ? 0 : sizes.size());  // then it replaces the stored one
        add(put->first, put->second);
    }
    refuse(path_.looked_at > txn_looked_at_max(machine_.version()) ? Refusal::too_many_keys
                                                                   : Refusal::none);
    if (limit != 0 && limit < sizes.size()) {
        std::ranges::nth_element(sizes, sizes.begin() + static_cast<std::ptrdiff_t>(limit),
                                 std::greater<>());
        sizes.resize(limit);
    }
    std::ranges::for_each(sizes, std::bind_front(&TxnPlan::count_returned, this));
}

void TxnPlan::count_returned(std::size_t bytes) {
    returned_bytes_ += bytes;
    largest_bytes_ = std::max(largest_bytes_, bytes);
}

}  // namespace cairn::fsm
