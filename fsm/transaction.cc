#include "fsm/transaction.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "fsm/quota.h"

namespace cairn::fsm {

namespace {

using OperationMessage = server::v1::TransactionOperation;

static_assert(static_cast<int>(Write::Rejection::Reason::out_of_range) ==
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
            .copies_previous = put.has_prev_index(),
            .marks = wanted_marks_of(put)};
}

// Returns only its put.
Write::Operation decode_move(const OperationMessage::Move& move) {
    return {.action = Write::Action::put,
            .name = any_to(move),
            .condition = move.has_prev_index() ? Write::Condition::existing(move.prev_index())
                                               : Write::Condition::exactly(0),
            .takes_value = true,
            .move = {.from = any_from(move)}};
}

Write::Operation decode_add(const OperationMessage::Add& add) {
    return {.action = Write::Action::put,
            .name = any_name(add),
            .condition = add.has_prev_index() ? Write::Condition::existing(add.prev_index())
                                              : Write::Condition(),
            .ttl_ns = ttl_ns_of(add.ttl()).value_or(0),
            .adds = true,
            .addition = {add.by(), add.has_min() ? add.min() : INT64_MIN,
                         add.has_max() ? add.max() : INT64_MAX}};
}

Write::Operation decode_check(const OperationMessage::Check& check) {
    return {.action = Write::Action::check,
            .name = any_name(check),
            .condition = Write::Condition::exactly(check.index()),
            .permanent_count = check.has_permanent_count() ? std::optional(check.permanent_count())
                                                           : std::nullopt};
}

// Returns 0 unless the time is after 1970 and fits.
std::int64_t utc_ns_of(const google::protobuf::Timestamp& time) {
    constexpr std::int64_t ns_per_s = 1'000'000'000;
    const bool is_valid = time.seconds() > 0 && time.seconds() < INT64_MAX / ns_per_s &&
                          time.nanos() >= 0 && time.nanos() < ns_per_s;
    return is_valid ? time.seconds() * ns_per_s + time.nanos() : 0;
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
            return decode_check(message.check());
        case OperationMessage::kGet:
            return {Write::Action::get, any_name(message.get())};
        case OperationMessage::kTouch:
            return {Write::Action::touch, any_name(message.touch()),
                    Write::Condition::existing(message.touch().prev_index()),
                    ttl_ns_of(message.touch().ttl()).value_or(0)};
        case OperationMessage::kDeletePrefix:
            return {Write::Action::remove_prefix, any_prefix(message.delete_prefix())};
        case OperationMessage::kMove:
            return decode_move(message.move());
        case OperationMessage::kAdd:
            return decode_add(message.add());
        case OperationMessage::OPERATION_NOT_SET:
            break;
    }
    return {Write::Action::put};  // needs the most rights: to write every name
}

Write decode_operations(const server::v1::Transaction& transaction, Version version) {
    Write write{.kind = Output::Kind::transaction};
    write.operations.reserve(static_cast<std::size_t>(transaction.operations_size()));
    for (const OperationMessage& message : transaction.operations()) {
        Write::Operation& operation = write.operations.emplace_back(decode_operation(message));
        operation.copies_previous = operation.copies_previous && !transaction.omits_prev_values();
        operation.spares_lease =
            version >= moves_version && transaction.spares_leases() && operation.writes();
        if (message.has_put() && version >= moves_version) {
            operation.expire_ns = utc_ns_of(message.put().expire());
            operation.move.from = message.put().moved_from();
        } else if (message.has_move()) {
            write.operations.push_back({.action = Write::Action::remove,
                                        .name = any_from(message.move()),
                                        .condition = Write::Condition::existing(0),
                                        .spares_lease = true});
        }
    }
    return write;
}

// Tells the operations what the others say about their names.
void link_operations(std::span<Write::Operation> operations) {
    std::map<std::string_view, std::string_view> targets;
    std::map<std::string_view, Write::Operation*> plain_puts;
    const bool has_checks = std::ranges::any_of(
        operations, [](const auto& each) { return each.action == Write::Action::check; });
    for (Write::Operation& operation : operations) {
        if (!operation.move.from.empty()) {
            targets.emplace(operation.move.from, operation.name);
        }
        if (has_checks && operation.action == Write::Action::put &&
            operation.condition == Write::Condition()) {
            plain_puts.emplace(operation.name, &operation);
        }
    }
    for (Write::Operation& operation : operations) {
        if (operation.action == Write::Action::check) {
            if (const auto put = plain_puts.find(operation.name); put != plain_puts.end()) {
                put->second->is_checked = true;
            }
        } else if (const auto target = targets.find(operation.name);
                   target != targets.end() && operation.writes()) {
            operation.move.to = target->second;
        }
    }
}

// Whether a name is in its field for bytes, which programs before cluster version 10 don't know.
// The parts of other kinds of operations are empty.
bool has_name_bytes(const OperationMessage& message) {
    return !message.put().name_bytes().empty() || !message.delete_().name_bytes().empty() ||
           !message.check().name_bytes().empty() || !message.get().name_bytes().empty() ||
           !message.touch().name_bytes().empty() ||
           !message.delete_prefix().prefix_bytes().empty() || !message.add().name_bytes().empty();
}

bool has_name_string(const OperationMessage& message) {
    return !message.put().name().empty() || !message.delete_().name().empty() ||
           !message.check().name().empty() || !message.get().name().empty() ||
           !message.touch().name().empty() || !message.delete_prefix().prefix().empty() ||
           !message.add().name().empty();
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
    if (put.has_expire() && (!put.has_ttl() || utc_ns_of(put.expire()) == 0)) {
        return "\"expire\" must be a time after 1970, beside a \"ttl\"";
    }
    if (!server::v1::ValueType_IsValid(put.type())) {
        return "the type is unknown";
    }
    return {};
}

std::string move_fault(const OperationMessage::Move& move) {
    if ((!move.from().empty() && !move.from_bytes().empty()) ||
        (!move.to().empty() && !move.to_bytes().empty())) {
        return "it has a name both as text and as bytes; send only one of them";
    }
    if (!is_storable_name(any_from(move)) || !is_storable_name(any_to(move))) {
        return "\"from\" and \"to\" must have 1 to 4096 bytes";
    }
    return any_from(move) == any_to(move) ? "\"from\" and \"to\" must differ" : "";
}

// The source of each move must be another name that is written, and can have only one target.
// `written` loses the sources.
std::string moved_from_fault(const server::v1::Transaction& transaction,
                             std::set<std::string_view>& written) {
    for (const OperationMessage& message : transaction.operations()) {
        const std::string& source =
            message.has_move() ? any_from(message.move()) : message.put().moved_from();
        if (!source.empty() && (source == operation_name(message) || written.erase(source) == 0)) {
            return "The request is invalid: \"moved_from\" must be another name that the "
                   "transaction writes or deletes, and only one value can come from it.";
        }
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
        return "it must be put, delete, move, add, check or get";
    }
    if (operation.has_move()) {
        return move_fault(operation.move());
    }
    if (!is_storable_name(name)) {
        return "the name must have 1 to 4096 bytes";
    }
    const OperationMessage::Add& add = operation.add();
    if ((operation.has_touch() && !ttl_ns_of(operation.touch().ttl())) ||
        (add.has_ttl() && !ttl_ns_of(add.ttl()))) {
        return "the ttl must be positive and at most 100 years";
    }
    if (add.has_min() && add.has_max() && add.min() > add.max()) {
        return "\"min\" is larger than \"max\"";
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
            if (found && machine.version() >= marks_version) {
                message.mutable_get()->set_lock(found->is_lock());
                message.mutable_get()->set_type(
                    static_cast<server::v1::ValueType>(found->marks.type()));
            }
            if (has_attributes && found->deadline_ns != 0) {
                set_timestamp(utc_of(found->deadline_ns, machine.utc_offset_ns()),
                              *message.mutable_get()->mutable_expire());
            }
            break;
        case Write::Action::put:
            if (operation.adds) {
                message.mutable_add()->set_value(operation.sum);
                message.mutable_add()->set_index(machine.applied_index());
                break;
            }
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

// Without a source, the removal fails.
void take_moved_value(const StateMachine& machine, Write::Operation& put, Write& write) {
    std::optional<Value> source = machine.get(put.move.from);
    if (!source) {
        return;
    }
    put.marks = {source->is_lock(), source->marks.type()};
    put.ttl_ns = source->deadline_ns == 0 ? 0 : source->deadline_ns - machine.time_ns();
    put.shared_value = std::move(source->bytes);
    put.value = *put.shared_value;
    put.lease = write.moved_leases.emplace_back(std::move(source->lease)).or_empty();
}

void take_sum(const StateMachine& machine, Write::Operation& add) {
    const std::optional<Value> found = machine.get(add.name);
    const std::optional<std::int64_t> count = found ? parse_counter(*found->bytes) : 0;
    if (!count) {
        add.failure = Write::Reason::not_a_counter;
    } else if (__builtin_add_overflow(*count, add.addition.by, &add.sum)) {
        add.failure = Write::Reason::counter_overflow;
    } else if (add.sum < add.addition.min || add.sum > add.addition.max) {
        add.failure = Write::Reason::out_of_range;
    }
    add.keeps_expiry = found.has_value();
    add.marks.is_lock = found ? std::nullopt : std::optional(false);
    add.shared_value = Bytes(std::to_string(add.sum));
    add.value = *add.shared_value;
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
        } else if (operation.permanent_count &&
                   (operations_max != planned_operations_max || number != count - 1)) {
            fault = "only the node's own plans can check a folder";
        } else if (fault.empty() && operation.writes() &&
                   (!written.insert(operation.name).second ||
                    (operation.takes_value && !written.insert(operation.move.from).second))) {
            fault = "the name is written more than once";
        }
        if (!fault.empty()) {
            return (count == 1 ? "The request is invalid: "
                               : "Operation " + std::to_string(number) + " is invalid: ") +
                   fault + ".";
        }
    }
    return moved_from_fault(transaction, written);
}

Version version_needed(const server::v1::Transaction& transaction) {
    if (has_computed_puts(transaction) || checks_folder(transaction)) {
        static_assert(moves_version == counters_version);
        return moves_version;
    }
    if (transaction.operations_size() > small_transaction_operations_max ||
        transaction.omits_prev_values()) {
        static_assert(large_transactions_version > etcd_version, "no other operation needs more");
        return large_transactions_version;
    }
    Version version = transactions_version;
    for (const OperationMessage& operation : transaction.operations()) {
        version = std::max(version, version_of_operation(operation));
    }
    return version;
}

bool has_computed_puts(const server::v1::Transaction& transaction) {
    return std::ranges::any_of(transaction.operations(),
                               [](const auto& each) { return each.has_move() || each.has_add(); });
}

bool checks_folder(const server::v1::Transaction& transaction) {
    return !transaction.operations().empty() &&
           transaction.operations().rbegin()->check().has_permanent_count();
}

bool only_reads(const server::v1::Transaction& transaction) {
    return std::ranges::all_of(transaction.operations(),
                               [](const auto& each) { return each.has_get() || each.has_check(); });
}

std::vector<NameUse> uses_of(const server::v1::Transaction& transaction, Version version) {
    return uses_of(decode_operations(transaction, version), version);
}

std::optional<Write> decode_transaction(const server::v1::TransactionCommand& command,
                                        Version version) {
    const server::v1::Transaction& transaction = command.transaction();
    if (version < version_needed(transaction) ||
        !transaction_fault(transaction, planned_operations_max).empty() ||
        command.idempotency_key().size() > idempotency_key_bytes_max) {
        return std::nullopt;
    }
    Write write = decode_operations(transaction, version);
    link_operations(write.operations);
    write.idempotency = {command.idempotency_key(), command.idempotency_fingerprint()};
    write.backlog_values = write.operations.size();
    return write;
}

void work_out_contents(const StateMachine& machine, Write& write) {
    std::size_t moved_bytes = 0;
    std::size_t largest_bytes = 0;
    for (Write::Operation& operation : write.operations) {
        if (operation.takes_value) {
            take_moved_value(machine, operation, write);
            moved_bytes += operation.value.size();
            largest_bytes = std::max(largest_bytes, operation.value.size());
        } else if (operation.adds) {
            take_sum(machine, operation);
        }
    }
    // The history gets these bytes, although the command is small.
    write.breaks_limits = moved_bytes > std::max(largest_bytes, returned_bytes_max);
}

Output transaction_output(const Write& write, const Write::Outcome& outcome,
                          const StateMachine& machine) {
    const Index index = machine.applied_index();
    server::v1::TransactionOutput message;
    message.set_index(index);
    // A move has two operations in the write, and one in the client's transaction.
    std::size_t counted = 0;
    std::size_t moves_before = 0;
    for (const Write::Rejection& failure : outcome.failures) {
        for (; counted < failure.operation; ++counted) {
            moves_before += write.operations[counted].takes_value ? 1U : 0U;
        }
        server::v1::TransactionFailure& added = *message.add_failed();
        added.set_operation(static_cast<std::uint32_t>(failure.operation - moves_before));
        set_any_name(failure.name, added);
        added.set_current_index(failure.current_index);
        added.set_reason(static_cast<server::v1::TransactionFailure::Reason>(failure.reason));
    }
    for (std::size_t i = 0; i < outcome.results.size(); ++i) {
        encode_result(write.operations[i], outcome.results[i], machine, *message.add_results());
        i += write.operations[i].takes_value ? 1U : 0U;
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
            check_rights(*write, {*machine.tokens(), parsed}, *machine.tokens(), machine.version());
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

Reading try_transaction(const StateMachine& machine, std::string_view command) {
    Reading reading{.output = {.status = Status::invalid, .kind = Output::Kind::transaction}};
    server::v1::Command parsed;
    if (!parsed.ParseFromArray(command.data(), static_cast<int>(command.size()))) {
        return reading;
    }
    const std::optional<Write> write =
        parsed.transaction().transaction().operations().empty()
            ? Write()
            : decode_transaction(parsed.transaction(), machine.version());
    const auto needs_state = [](const Write::Operation& each) {
        return each.keeps_expiry || each.takes_value || each.adds;
    };
    if (!write || std::ranges::any_of(write->operations, needs_state)) {
        return reading;
    }
    const Sender sender(*machine.tokens(), parsed);
    reading.output.status = check_rights(*write, sender, *machine.tokens(), machine.version());
    if (reading.output.status == Status::ok) {
        reading.quotas = StateMachine::Quota(machine, *write, parsed.comment().size(), false)
                             .uses(sender.token());
    }
    return reading;
}

}  // namespace cairn::fsm
