#include "fsm/transaction.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "fsm/command.h"
#include "fsm/invariant.h"
#include "fsm/text.h"

namespace cairn::fsm {

namespace {

using Operation = server::v1::TransactionOperation;

std::string_view name_of(const Operation& operation) {
    switch (operation.operation_case()) {
        case Operation::kPut:
            return operation.put().name();
        case Operation::kDelete:
            return operation.delete_().name();
        case Operation::kCheck:
            return operation.check().name();
        case Operation::kGet:
            return operation.get().name();
        case Operation::kTouch:
            return operation.touch().name();
        case Operation::kDeletePrefix:
            return operation.delete_prefix().prefix();
        case Operation::OPERATION_NOT_SET:
            break;
    }
    return {};
}

bool writes(const Operation& operation) {
    return !operation.has_check() && !operation.has_get();
}

void set_value(const Value& value, atomix::multiraft::atomic::value::v1::Value& message) {
    message.set_value(value.bytes.data(), value.bytes.size());
    message.set_index(value.index);
}

std::string put_fault(const Operation::Put& put) {
    if (put.value().size() > value_bytes_max) {
        return "the value is too large";
    }
    if (put.has_ttl() && !ttl_ns_of(put.ttl())) {
        return "the ttl must be positive and at most 100 years";
    }
    if (put.create() && put.has_prev_index()) {
        return "use only one of \"create\" and \"prev_index\"";
    }
    if (put.keep_expiry() && (put.has_ttl() || !put.lease().empty())) {
        return "\"keep_expiry\" can't be used with \"ttl\" or \"lease\"";
    }
    if (put.keep_expiry() && put.create()) {
        return "\"keep_expiry\" needs an existing value, so it can't be used to create one";
    }
    if (!put.lease().empty() && (!valid_name(put.lease()) || put.lease() == put.name())) {
        return "\"lease\" must be the name of another value";
    }
    return {};
}

std::string operation_fault(const Operation& operation) {
    const std::string_view name = name_of(operation);
    if (operation.has_delete_prefix()) {
        return name.empty() || !valid_prefix(name) ? "the prefix must be the start of a name" : "";
    }
    if (operation.operation_case() == Operation::OPERATION_NOT_SET) {
        return "it must be put, delete, check or get";
    }
    if (!valid_name(name)) {
        return "it has no valid name";
    }
    if (operation.has_touch() && !ttl_ns_of(operation.touch().ttl())) {
        return "the ttl must be positive and at most 100 years";
    }
    return operation.has_put() ? put_fault(operation.put()) : std::string();
}

}  // namespace

std::string transaction_fault(const server::v1::Transaction& transaction) {
    const int count = transaction.operations_size();
    if (count == 0 || count > transaction_operations_max) {
        return "A transaction must have 1 to " + std::to_string(transaction_operations_max) +
               " operations.";
    }
    std::set<std::string_view> written;
    for (int number = 0; number < count; ++number) {
        const Operation& operation = transaction.operations(number);
        std::string fault = operation_fault(operation);
        if (fault.empty() && (operation.has_touch() || operation.has_delete_prefix()) &&
            count > 1) {
            fault = "it must be the only one";
        } else if (fault.empty() && writes(operation) &&
                   !written.insert(name_of(operation)).second) {
            fault = "the name is written more than once";
        }
        if (!fault.empty()) {
            return (count == 1 ? "The request is invalid: "
                               : "Operation " + std::to_string(number) + " is invalid: ") +
                   fault + ".";
        }
    }
    return {};
}

Version version_needed(const server::v1::Transaction& transaction) {
    const auto keeps_expiry = [](const Operation& each) { return each.put().keep_expiry(); };
    return std::ranges::any_of(transaction.operations(), keeps_expiry) ? attributes_version
                                                                       : transactions_version;
}

std::vector<NameUse> uses_of(const server::v1::Transaction& transaction, Version version) {
    // A tie restricts what the owner of the lease can do with it.
    const Access to_lease = version >= strict_access_version ? Access::write : Access::read;
    std::vector<NameUse> uses;
    for (const Operation& operation : transaction.operations()) {
        uses.push_back({writes(operation) ? Access::write : Access::read, name_of(operation)});
        if (!operation.put().lease().empty()) {
            uses.push_back({to_lease, operation.put().lease()});
        }
    }
    return uses;
}

Output StateMachine::TransactionRun::run() {
    for (int number = 0; number < transaction_.operations_size(); ++number) {
        check(number);
    }
    if (returns_too_much()) {
        return {.status = Status::invalid, .kind = Output::Kind::transaction};
    }
    const Index index = machine_.applied_index_;
    const bool has_failed = output_.failed_size() > 0;
    if (!has_failed) {
        for (const Operation& operation : transaction_.operations()) {
            apply(operation, *output_.add_results());
        }
    }
    output_.set_index(index);
    return {.status = has_failed ? Status::conflict : Status::ok,
            .kind = Output::Kind::transaction,
            .index = index,
            .value = Value{Bytes(output_.SerializeAsString()), index}};
}

Index StateMachine::TransactionRun::index_of(std::string_view name) const {
    const Stored* const value = machine_.find_readable(name);
    return value == nullptr ? 0 : value->index();
}

void StateMachine::TransactionRun::fail(int number, std::string_view name, Failure::Reason reason) {
    Failure& failure = *output_.add_failed();
    failure.set_operation(static_cast<std::uint32_t>(number));
    failure.set_name(name.data(), name.size());
    failure.set_current_index(index_of(name));
    failure.set_reason(reason);
}

bool StateMachine::TransactionRun::ends_too_many(std::string_view name) {
    const auto tied = machine_.tied_.find(name);
    if (tied == machine_.tied_.end() || machine_.version_ < short_turns_version) {
        return false;
    }
    ending_values_ += tied->second.size();
    return ending_values_ > tied_values_max;
}

std::vector<std::string_view> StateMachine::TransactionRun::names_with(
    std::string_view prefix) const {
    std::vector<std::string_view> names;
    auto next = machine_.values_.lower_bound(prefix);
    while (next != machine_.values_.end() && next->name().starts_with(prefix) &&
           names.size() <= deleted_together_max) {
        names.emplace_back(next->name());
        ++next;
    }
    return names;
}

// The size of the value in an operation's result. Version 5 only estimated it.
std::size_t StateMachine::TransactionRun::returned_bytes(int number) const {
    const Operation& operation = transaction_.operations(number);
    const bool returns_value = operation.has_get() || operation.put().has_prev_index();
    const Stored* const stored =
        returns_value ? machine_.find_readable(name_of(operation)) : nullptr;
    const std::size_t stored_bytes = stored == nullptr ? 0 : stored->bytes().size();
    if (machine_.version_ < short_turns_version) {
        return stored_bytes + operation.put().value().size();
    }
    for (int i = 0; i < number && operation.has_get(); ++i) {
        const Operation& earlier = transaction_.operations(i);
        if (writes(earlier) && name_of(earlier) == name_of(operation)) {
            return earlier.put().value().size();
        }
    }
    return stored_bytes;
}

bool StateMachine::TransactionRun::returns_too_much() const {
    std::size_t total = 0;
    std::size_t largest = 0;
    for (int number = 0; number < transaction_.operations_size(); ++number) {
        const std::size_t bytes = returned_bytes(number);
        total += bytes;
        largest = std::max(largest, bytes);
    }
    return total > (machine_.version_ < short_turns_version
                        ? value_bytes_max
                        : std::max(largest, returned_bytes_max));
}

void StateMachine::TransactionRun::check(int number) {
    const Operation& operation = transaction_.operations(number);
    const std::string_view name = name_of(operation);
    const Index current = index_of(name);
    const auto is_expected = [current](Index prev_index) {
        return current != 0 && (prev_index == 0 || prev_index == current);
    };
    bool holds = true;
    switch (operation.operation_case()) {
        case Operation::kPut: {
            const Put& put = operation.put();
            const bool must_exist = put.has_prev_index() || put.keep_expiry();
            holds = put.create() ? current == 0 : !must_exist || is_expected(put.prev_index());
            check_lease(number, put);
            check_kept_lease(number, put);
            break;
        }
        case Operation::kDelete:
            holds = operation.delete_().prev_index() == 0 ||
                    operation.delete_().prev_index() == current;
            break;
        case Operation::kCheck:
            holds = operation.check().index() == current;
            break;
        case Operation::kTouch:
            holds = is_expected(operation.touch().prev_index());
            break;
        case Operation::kDeletePrefix: {
            const std::vector<std::string_view> names = names_with(name);
            if (names.size() > deleted_together_max ||
                std::ranges::any_of(names, [this](auto& each) { return ends_too_many(each); })) {
                fail(number, name, Failure::TOO_MANY);
            }
            break;
        }
        case Operation::kGet:
        case Operation::OPERATION_NOT_SET:
            break;
    }
    // A put first removes an overdue value of its name, which may be a lease.
    const bool removes = operation.has_delete_() || (operation.has_put() && current == 0);
    if (!holds) {
        fail(number, name, Failure::CONDITION);
    } else if (removes && ends_too_many(name)) {
        fail(number, name, Failure::TOO_MANY);
    }
}

// The lease can be created by an operation before.
void StateMachine::TransactionRun::check_lease(int number, const Put& put) {
    const std::string& lease = put.lease();
    if (lease.empty()) {
        return;
    }
    const Stored* const value = machine_.find_readable(lease);
    bool exists = value != nullptr;
    bool is_tied = exists && value->lease() != nullptr;
    const auto tied = machine_.tied_.find(lease);
    std::size_t count = tied == machine_.tied_.end() ? 0 : tied->second.size();
    bool is_lease = machine_.tied_.contains(put.name());
    for (int i = 0; i < transaction_.operations_size(); ++i) {
        const Operation& other = transaction_.operations(i);
        if (i < number && writes(other) && name_of(other) == lease) {
            exists = other.has_put();
            is_tied = other.put().keep_expiry() ? is_tied : !other.put().lease().empty();
        }
        if (other.put().lease() == lease) {
            const Stored* const before = machine_.find_readable(name_of(other));
            const bool was_tied = before != nullptr && before->lease() && *before->lease() == lease;
            count += was_tied ? 0 : 1;
        }
        is_lease = is_lease || other.put().lease() == put.name();
    }
    if (!exists) {
        fail(number, lease, Failure::NO_LEASE);
    } else if (is_tied || is_lease) {
        fail(number, lease, Failure::LEASE_TIED);
    } else if (count > tied_values_max) {
        fail(number, lease, Failure::LEASE_FULL);
    }
}

// If an operation before deletes the lease, the value is gone and has no expiry to keep.
void StateMachine::TransactionRun::check_kept_lease(int number, const Put& put) {
    const Stored* const value = put.keep_expiry() ? machine_.find_readable(put.name()) : nullptr;
    if (value == nullptr || !value->lease()) {
        return;
    }
    for (int i = 0; i < number; ++i) {
        const Operation& earlier = transaction_.operations(i);
        if (earlier.has_delete_() && earlier.delete_().name() == *value->lease()) {
            fail(number, *value->lease(), Failure::NO_LEASE);
        }
    }
}

void StateMachine::TransactionRun::apply(const Operation& operation, Result& result) {
    switch (operation.operation_case()) {
        case Operation::kPut:
            apply_put(operation.put(), *result.mutable_put());
            break;
        case Operation::kDelete:
            result.mutable_delete_()->set_deleted(remove(operation.delete_().name()) ? 1 : 0);
            break;
        case Operation::kGet:
            apply_get(operation.get().name(), *result.mutable_get());
            break;
        case Operation::kTouch: {
            Stored* const stored = machine_.values_.find(operation.touch().name());
            machine_.set_deadline(*stored, machine_.deadline_after(operation.touch().ttl()));
            result.mutable_put()->set_index(stored->index());
            break;
        }
        case Operation::kDeletePrefix:
            result.mutable_delete_()->set_deleted(
                remove_prefix(operation.delete_prefix().prefix()));
            break;
        case Operation::kCheck:
            result.mutable_check();
            break;
        case Operation::OPERATION_NOT_SET:
            break;
    }
}

void StateMachine::TransactionRun::apply_put(const Put& put, Result::Put& result) {
    const Index index = machine_.applied_index_;
    StoredValue value{{Bytes(put.value()), index}};
    if (put.has_ttl()) {
        value.deadline_ns = machine_.deadline_after(put.ttl());
    }
    if (!put.lease().empty()) {
        value.lease = Bytes(put.lease());
    }
    result.set_index(index);
    Stored* const found = machine_.find_for_command(put.name(), events_);
    if (found == nullptr) {
        FSM_INVARIANT(!put.keep_expiry());
        result.set_created(true);
        machine_.create(put.name(), std::move(value), events_);
        return;
    }
    if (put.has_prev_index()) {
        set_value(found->value(), *result.mutable_prev_value());
        if (found->lease() && machine_.version_ >= attributes_version) {
            result.set_prev_lease(std::string(*found->lease()));
        }
    }
    if (put.keep_expiry()) {
        value.deadline_ns = found->deadline_ns();
        value.lease = found->lease();
    }
    machine_.replace(*found, std::move(value), events_);
}

void StateMachine::TransactionRun::apply_get(std::string_view name, Result::Get& result) const {
    const std::optional<Value> value = machine_.get(name);
    if (!value) {
        return;
    }
    set_value(*value, *result.mutable_value());
    if (machine_.version_ < attributes_version) {
        return;
    }
    result.set_lease(std::string(value->lease.or_empty()));
    if (value->deadline_ns != 0) {
        set_timestamp(utc_of(value->deadline_ns, machine_.utc_offset_ns_),
                      *result.mutable_expire());
    }
}

bool StateMachine::TransactionRun::remove(std::string_view name) {
    const Stored* const found = machine_.find_for_command(name, events_);
    if (found != nullptr) {
        machine_.remove(*found, false, events_);
    }
    return found != nullptr;
}

std::size_t StateMachine::TransactionRun::remove_prefix(std::string_view prefix) {
    std::size_t count = 0;
    const std::vector<std::string_view> names = names_with(prefix);
    for (const std::string& name : std::vector<std::string>(names.begin(), names.end())) {
        const std::size_t before = events_.size();
        remove(name);  // and what is tied to it
        for (std::size_t i = before; i < events_.size(); ++i) {
            count += !events_[i].expired && events_[i].name.starts_with(prefix) ? 1 : 0;
        }
    }
    return count;
}

}  // namespace cairn::fsm
