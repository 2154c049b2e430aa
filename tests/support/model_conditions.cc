#include "tests/support/model_conditions.h"

#include <algorithm>

#include "cairn/server/v1/transaction.pb.h"
#include "tests/support/model_text.h"

namespace cairn::fsm::test {

namespace {

using server::v1::Transaction;
using server::v1::TransactionFailure;
using server::v1::TransactionOperation;

std::string written_name(const TransactionOperation& operation) {
    return operation.has_put()       ? operation.put().name()
           : operation.has_delete_() ? operation.delete_().name()
                                     : operation.add().name();
}

// Goes digit by digit, so that it shares no parser with the state machine.
std::optional<std::int64_t> number_in(const std::string& text) {
    const bool is_negative = text.starts_with('-');
    const std::string digits = text.substr(is_negative ? 1 : 0);
    std::int64_t number = 0;
    for (const char letter : digits) {
        const int digit = letter - '0';
        if (digit < 0 || digit > 9 ||
            (is_negative ? number < (INT64_MIN + digit) / 10 : number > (INT64_MAX - digit) / 10)) {
            return std::nullopt;
        }
        number = number * 10 + (is_negative ? -digit : digit);
    }
    return digits.empty() ? std::nullopt : std::optional(number);
}

// A lease must exist by then, must not have a lease itself, and a value with a lease is none.
std::string lease_failure(const ModelValues& values, const Transaction& transaction, int number) {
    const TransactionOperation::Put& put = transaction.operations(number).put();
    const std::string& lease = put.lease();
    const std::string name = written_name(transaction.operations(number));
    if ((put.keep_expiry() || transaction.operations(number).has_add()) && values.contains(name)) {
        const std::string& kept = values.at(name).lease;
        const auto deletes_it = [&](const TransactionOperation& other) {
            return other.has_delete_() && other.delete_().name() == kept;
        };
        const auto first = transaction.operations().begin();
        if (std::any_of(first, first + number, deletes_it)) {
            return failure_text(number, kept, index_in(values, kept), TransactionFailure::NO_LEASE);
        }
    }
    if (lease.empty()) {
        return {};
    }
    bool exists = values.contains(lease);
    bool has_lease = exists && !values.at(lease).lease.empty();
    bool is_lease = std::ranges::any_of(
        values, [&](const auto& named) { return named.second.lease == put.name(); });
    for (int i = 0; i < transaction.operations_size(); ++i) {
        const TransactionOperation& other = transaction.operations(i);
        if (i < number && written_name(other) == lease) {
            const bool keeps_lease = other.put().keep_expiry() || other.has_add();
            exists = !other.has_delete_();
            has_lease = !other.put().lease().empty() || (keeps_lease && has_lease);
        }
        is_lease = is_lease || other.put().lease() == put.name();
    }
    if (exists && !has_lease && !is_lease) {
        return {};
    }
    return failure_text(number, lease, index_in(values, lease),
                        exists ? TransactionFailure::LEASE_TIED : TransactionFailure::NO_LEASE);
}

std::string failures_of(const ModelValues& values, const Transaction& transaction, int number) {
    const TransactionOperation& operation = transaction.operations(number);
    const auto unless = [&](bool holds, const std::string& name) {
        return holds ? std::string()
                     : failure_text(number, name, index_in(values, name),
                                    TransactionFailure::CONDITION);
    };
    const auto is_there = [&](const std::string& name, Index prev_index) {
        return values.contains(name) && (prev_index == 0 || prev_index == index_in(values, name));
    };
    if (operation.has_put()) {
        const TransactionOperation::Put& put = operation.put();
        const bool holds = put.create() ? !values.contains(put.name())
                           : put.has_prev_index() || put.keep_expiry()
                               ? is_there(put.name(), put.prev_index())
                               : true;
        return lease_failure(values, transaction, number) + unless(holds, put.name());
    }
    if (operation.has_add()) {
        const TransactionOperation::Add& add = operation.add();
        const bool holds = !add.has_prev_index() || is_there(add.name(), add.prev_index());
        const ModelSum after = sum_after(values, operation);
        return lease_failure(values, transaction, number) +
               (!holds || after.sum ? unless(holds, add.name())
                                    : failure_text(number, add.name(), index_in(values, add.name()),
                                                   after.failure));
    }
    if (operation.has_delete_()) {
        const Index prev_index = operation.delete_().prev_index();
        const std::string& name = operation.delete_().name();
        return unless(prev_index == 0 || prev_index == index_in(values, name), name);
    }
    if (operation.has_check()) {
        const std::string& name = operation.check().name();
        return unless(operation.check().index() == index_in(values, name), name);
    }
    if (operation.has_touch()) {
        const std::string& name = operation.touch().name();
        return unless(is_there(name, operation.touch().prev_index()), name);
    }
    return {};
}

}  // namespace

Index index_in(const ModelValues& values, const std::string& name) {
    const auto found = values.find(name);
    return found == values.end() ? 0 : found->second.index;
}

ModelSum sum_after(const ModelValues& values, const TransactionOperation& operation) {
    const TransactionOperation::Add& add = operation.add();
    const std::optional<std::int64_t> before =
        number_in(values.contains(add.name()) ? values.at(add.name()).bytes : "0");
    if (!before) {
        return {.failure = TransactionFailure::NOT_A_COUNTER};
    }
    if (add.by() > 0 ? *before > INT64_MAX - add.by() : *before < INT64_MIN - add.by()) {
        return {.failure = TransactionFailure::COUNTER_OVERFLOW};
    }
    const std::int64_t sum = *before + add.by();
    if ((add.has_min() && sum < add.min()) || (add.has_max() && sum > add.max())) {
        return {.failure = TransactionFailure::OUT_OF_RANGE};
    }
    return {.sum = sum};
}

std::string failed_conditions(const ModelValues& values, const Transaction& transaction) {
    std::string failures;
    for (int number = 0; number < transaction.operations_size(); ++number) {
        failures += failures_of(values, transaction, number);
    }
    return failures;
}

}  // namespace cairn::fsm::test
