#include "fsm/transaction.h"

#include <algorithm>
#include <set>
#include <utility>

namespace cairn::fsm {

namespace {

using OperationMessage = server::v1::TransactionOperation;

static_assert(static_cast<int>(Write::Rejection::Reason::too_many) ==
              server::v1::TransactionFailure::Reason_MAX);

Write::Operation decode_put(const OperationMessage::Put& put) {
    const bool must_exist = put.has_prev_index() || put.keep_expiry();
    return {.action = Write::Action::put,
            .name = any_name(put),
            .condition = put.create() ? Write::Condition::exactly(0)
                         : must_exist ? Write::Condition::existing(put.prev_index())
                                      : Write::Condition(),
            .ttl_ns = ttl_ns_of(put.ttl()).value_or(0),
            .value = put.value(),
            .lease = any_lease(put),
            .keeps_expiry = put.keep_expiry(),
            .copies_previous = put.has_prev_index()};
}

// Also takes a message with a fault.
Write::Operation decode_operation(const OperationMessage& message) {
    switch (message.operation_case()) {
        case OperationMessage::kPut:
            return decode_put(message.put());
        case OperationMessage::kDelete: {
            const Index index = message.delete_().prev_index();
            return {Write::Action::remove, any_name(message.delete_()),
                    index == 0 ? Write::Condition() : Write::Condition::exactly(index)};
        }
        case OperationMessage::kCheck:
            return {Write::Action::check, any_name(message.check()),
                    Write::Condition::exactly(message.check().index())};
        case OperationMessage::kGet:
            return {Write::Action::get, any_name(message.get())};
        case OperationMessage::kTouch:
            return {Write::Action::touch, any_name(message.touch()),
                    Write::Condition::existing(message.touch().prev_index()),
                    ttl_ns_of(message.touch().ttl()).value_or(0)};
        case OperationMessage::kDeletePrefix:
            return {Write::Action::remove_prefix, any_prefix(message.delete_prefix())};
        case OperationMessage::OPERATION_NOT_SET:
            break;
    }
    return {Write::Action::put};  // needs the most rights: to write every name
}

Write decode_operations(const server::v1::Transaction& transaction) {
    Write write{.kind = Output::Kind::transaction};
    write.operations.resize(transaction.operations().size());
    std::ranges::transform(transaction.operations(), write.operations.begin(), decode_operation);
    if (transaction.omits_prev_values()) {
        for (Write::Operation& operation : write.operations) {
            operation.copies_previous = false;
        }
    }
    return write;
}

// Whether a name is in its field for bytes, which programs before cluster version 10 don't know.
// The parts of other kinds of operations are empty.
bool has_name_bytes(const OperationMessage& message) {
    return !message.put().name_bytes().empty() || !message.delete_().name_bytes().empty() ||
           !message.check().name_bytes().empty() || !message.get().name_bytes().empty() ||
           !message.touch().name_bytes().empty() || !message.delete_prefix().prefix_bytes().empty();
}

bool has_name_string(const OperationMessage& message) {
    return !message.put().name().empty() || !message.delete_().name().empty() ||
           !message.check().name().empty() || !message.get().name().empty() ||
           !message.touch().name().empty() || !message.delete_prefix().prefix().empty();
}

Version version_of_operation(const OperationMessage& message) {
    const OperationMessage::Put& put = message.put();
    if (has_name_bytes(message) || !put.lease_bytes().empty()) {
        return etcd_version;
    }
    const std::string_view name = operation_name(message);
    return std::max({put.keep_expiry() ? attributes_version : transactions_version,
                     message.has_delete_prefix() ? version_of_prefix(name) : version_of_name(name),
                     put.lease().empty() ? 0 : version_of_name(put.lease())});
}

std::string put_fault(const OperationMessage::Put& put) {
    const std::string& lease = any_lease(put);
    if (put.value().size() > value_bytes_max) {
        return "the value is too large";
    }
    if (put.has_ttl() && !ttl_ns_of(put.ttl())) {
        return "the ttl must be positive and at most 100 years";
    }
    if (put.create() && put.has_prev_index()) {
        return "use only one of \"create\" and \"prev_index\"";
    }
    if (put.keep_expiry() && (put.has_ttl() || !lease.empty())) {
        return "\"keep_expiry\" can't be used with \"ttl\" or \"lease\"";
    }
    if (put.keep_expiry() && put.create()) {
        return "\"keep_expiry\" needs an existing value, so it can't be used to create one";
    }
    if (!put.lease().empty() && !put.lease_bytes().empty()) {
        return "it has the lease both as text and as bytes; send only one of them";
    }
    if (!lease.empty() && (!is_storable_name(lease) || lease == any_name(put))) {
        return "\"lease\" must be the name of another value";
    }
    return {};
}

std::string operation_fault(const OperationMessage& operation, std::string_view name) {
    if (has_name_string(operation) && has_name_bytes(operation)) {
        return "it has the name both as text and as bytes; send only one of them";
    }
    if (operation.has_delete_prefix()) {
        return is_storable_name(name) ? "" : "the prefix must have 1 to 4096 bytes";
    }
    if (operation.operation_case() == OperationMessage::OPERATION_NOT_SET) {
        return "it must be put, delete, check or get";
    }
    if (!is_storable_name(name)) {
        return "the name must have 1 to 4096 bytes";
    }
    if (operation.has_touch() && !ttl_ns_of(operation.touch().ttl())) {
        return "the ttl must be positive and at most 100 years";
    }
    return operation.has_put() ? put_fault(operation.put()) : std::string();
}

void set_value(const Value& value, atomix::multiraft::atomic::value::v1::Value& message) {
    message.set_value(value.bytes.data(), value.bytes.size());
    message.set_index(value.index);
}

void encode_result(const Write::Operation& operation, const Write::Result& result,
                   const StateMachine& machine, server::v1::TransactionResult& message) {
    const std::optional<Value>& found = result.found;
    const bool has_attributes = found && machine.version() >= attributes_version;
    const std::string_view lease = has_attributes ? found->lease.or_empty() : "";
    switch (operation.action) {
        case Write::Action::check:
            message.mutable_check();
            break;
        case Write::Action::get:
            set_any_lease(lease, *message.mutable_get());
            if (found) {
                set_value(*found, *message.mutable_get()->mutable_value());
            }
            if (has_attributes && found->deadline_ns != 0) {
                set_timestamp(utc_of(found->deadline_ns, machine.utc_offset_ns()),
                              *message.mutable_get()->mutable_expire());
            }
            break;
        case Write::Action::put:
            message.mutable_put()->set_index(machine.applied_index());
            message.mutable_put()->set_created(!found);
            if (found && operation.copies_previous) {
                set_value(*found, *message.mutable_put()->mutable_prev_value());
                set_any_prev_lease(lease, *message.mutable_put());
            }
            break;
        case Write::Action::touch:
            message.mutable_put()->set_index(found->index);
            break;
        case Write::Action::remove:
        case Write::Action::remove_prefix:
        case Write::Action::remove_range:
            message.mutable_delete_()->set_deleted(found ? 1 : result.deleted);
            break;
    }
}

}  // namespace

std::string_view operation_name(const OperationMessage& operation) {
    return decode_operation(operation).name;
}

std::string transaction_fault(const server::v1::Transaction& transaction, int operations_max) {
    const int count = transaction.operations_size();
    if (count == 0 || count > operations_max) {
        return "A transaction must have 1 to " + std::to_string(operations_max) + " operations.";
    }
    std::set<std::string_view> written;
    for (int number = 0; number < count; ++number) {
        const OperationMessage& message = transaction.operations(number);
        const Write::Operation operation = decode_operation(message);
        std::string fault = operation_fault(message, operation.name);
        if (fault.empty() && (message.has_touch() || message.has_delete_prefix()) && count > 1) {
            fault = "it must be the only one";
        } else if (fault.empty() && operation.writes() && !written.insert(operation.name).second) {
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
    if (transaction.operations_size() > small_transaction_operations_max ||
        transaction.omits_prev_values()) {
        static_assert(large_transactions_version > etcd_version, "no operation needs more");
        return large_transactions_version;
    }
    Version version = transactions_version;
    for (const OperationMessage& operation : transaction.operations()) {
        version = std::max(version, version_of_operation(operation));
    }
    return version;
}

bool only_reads(const server::v1::Transaction& transaction) {
    return std::ranges::all_of(transaction.operations(),
                               [](const auto& each) { return each.has_get() || each.has_check(); });
}

std::vector<NameUse> uses_of(const server::v1::Transaction& transaction, Version version) {
    return uses_of(decode_operations(transaction), version);
}

std::optional<Write> decode_transaction(const server::v1::TransactionCommand& command,
                                        Version version) {
    const server::v1::Transaction& transaction = command.transaction();
    if (version < version_needed(transaction) ||
        !transaction_fault(transaction, planned_operations_max).empty() ||
        command.idempotency_key().size() > idempotency_key_bytes_max) {
        return std::nullopt;
    }
    Write write = decode_operations(transaction);
    write.idempotency = {command.idempotency_key(), command.idempotency_fingerprint()};
    write.backlog_values = write.operations.size();
    return write;
}

Output transaction_output(const Write& write, const Write::Outcome& outcome,
                          const StateMachine& machine) {
    const Index index = machine.applied_index();
    server::v1::TransactionOutput message;
    message.set_index(index);
    for (const Write::Rejection& failure : outcome.failures) {
        server::v1::TransactionFailure& added = *message.add_failed();
        added.set_operation(static_cast<std::uint32_t>(failure.operation));
        set_any_name(failure.name, added);
        added.set_current_index(failure.current_index);
        added.set_reason(static_cast<server::v1::TransactionFailure::Reason>(failure.reason));
    }
    for (std::size_t i = 0; i < outcome.results.size(); ++i) {
        encode_result(write.operations[i], outcome.results[i], machine, *message.add_results());
    }
    // The message is freed before the next copy is made, because a result can have megabytes.
    const std::string serialized = std::exchange(message, {}).SerializeAsString();
    return {.status = outcome.failures.empty() ? Status::ok : Status::conflict,
            .kind = Output::Kind::transaction,
            .index = index,
            .value = Value{Bytes(serialized), index}};
}

Reading read_transaction(const StateMachine& machine, std::string_view command) {
    const auto refused = [](Status status) {
        return Reading{.output = {.status = status, .kind = Output::Kind::transaction}};
    };
    server::v1::Command parsed;
    const bool is_read = parsed.ParseFromArray(command.data(), static_cast<int>(command.size())) &&
                         only_reads(parsed.transaction().transaction());
    const std::optional<Write> write =
        is_read ? decode_transaction(parsed.transaction(), latest_version) : std::nullopt;
    if (!write) {
        return refused(Status::invalid);
    }
    if (const Status rights =
            check_rights(*write, parsed.sender(), *machine.tokens(), machine.version());
        rights != Status::ok) {
        return refused(rights);
    }
    Write::Outcome outcome = StateMachine::WriteEngine::read(machine, *write);
    if (outcome.refusal != Status::ok) {
        return refused(outcome.refusal);
    }
    Reading reading;
    const Bytes empty{std::string_view("")};
    for (Write::Result& result : outcome.results) {
        reading.values.push_back(result.found ? std::exchange(result.found->bytes, empty)
                                              : nullptr);
    }
    reading.output = transaction_output(*write, outcome, machine);
    return reading;
}

}  // namespace cairn::fsm
