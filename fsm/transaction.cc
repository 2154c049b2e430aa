#include "fsm/transaction.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <variant>

#include "fsm/operations/operation.h"
#include "fsm/quota.h"

namespace cairn::fsm {

namespace {

using operations::Effect;
using operations::operation_of;
using operations::OperationMessage;

static_assert(static_cast<int>(Write::Rejection::Reason::out_of_range) ==
              server::v1::TransactionFailure::Reason_MAX);

template <class Use>
void for_each_operation(const server::v1::Transaction& transaction, const Use& use) {
    for (const OperationMessage& message : transaction.operations()) {
        std::visit(use, operation_of(message));
    }
}

Effect effect_of(const OperationMessage& message) {
    return std::visit([]<class Kind>(const Kind& /*operation*/) { return Kind::effect; },
                      operation_of(message));
}

std::size_t step_count_of(const OperationMessage& message) {
    return std::visit(
        []<class Kind>(const Kind& /*operation*/) { return Kind::audit_names.size(); },
        operation_of(message));
}

Write decode_steps(const server::v1::Transaction& transaction, Version version) {
    Write write{.kind = Output::Kind::transaction, .transaction = &transaction};
    write.steps.reserve(static_cast<std::size_t>(transaction.operations_size()));
    for_each_operation(transaction, [&](const auto& operation) {
        for (Write::Step& step : operation.steps(version)) {
            write.steps.push_back(std::move(step));
        }
    });
    const bool spares_leases = version >= moves_version && transaction.spares_leases();
    for (Write::Step& step : write.steps) {
        step.copies_previous = step.copies_previous && !transaction.omits_prev_values();
        step.spares_lease = step.spares_lease || (spares_leases && step.writes());
    }
    return write;
}

// Tells the steps what the others say about their names.
void link_steps(std::span<Write::Step> steps) {
    std::map<std::string_view, std::string_view> targets;
    std::map<std::string_view, Write::Step*> plain_puts;
    const bool has_checks =
        std::ranges::contains(steps, Write::Action::check, &Write::Step::action);
    for (Write::Step& step : steps) {
        if (!step.move.from.empty()) {
            targets.emplace(step.move.from, step.name);
        }
        if (has_checks && step.action == Write::Action::put &&
            step.condition == Write::Condition()) {
            plain_puts.emplace(step.name, &step);
        }
    }
    for (Write::Step& step : steps) {
        if (step.action == Write::Action::check) {
            if (const auto put = plain_puts.find(step.name); put != plain_puts.end()) {
                put->second->is_checked = true;
            }
        } else if (const auto target = targets.find(step.name);
                   target != targets.end() && step.writes()) {
            step.move.to = target->second;
        }
    }
}

// The names that a transaction writes, and where it says that their values come from.
class WrittenNames {
 public:
    // Returns false if a step writes a name again.
    bool add(std::span<const Write::Step> steps) {
        return std::ranges::all_of(steps, [this](const Write::Step& step) {
            if (!step.move.from.empty()) {
                moves_.push_back({step.move.from, step.name});
            }
            return !step.writes() || names_.insert(step.name).second;
        });
    }

    // The source of each move must be another name that is written, and can have only one target.
    bool has_sources() && {
        return std::ranges::all_of(moves_, [this](const Move& move) {
            return move.from != move.to && names_.erase(move.from) == 1;
        });
    }

 private:
    std::set<std::string_view> names_;
    std::vector<Move> moves_;
};

void encode_failures(const Write& write, const Write::Outcome& outcome,
                     server::v1::TransactionOutput& message) {
    int operation_count = 0;
    std::size_t step_count = 0;  // of those operations
    for (const Write::Rejection& failure : outcome.failures) {
        while (step_count <= failure.step) {
            step_count += step_count_of(write.transaction->operations(operation_count++));
        }
        server::v1::TransactionFailure& added = *message.add_failed();
        added.set_operation(static_cast<std::uint32_t>(operation_count - 1));
        set_any_name(failure.name, added);
        added.set_current_index(failure.current_index);
        added.set_reason(static_cast<server::v1::TransactionFailure::Reason>(failure.reason));
    }
}

void encode_results(const Write& write, const Write::Outcome& outcome, const StateMachine& machine,
                    server::v1::TransactionOutput& message) {
    std::size_t first = 0;
    for_each_operation(*write.transaction, [&]<class Kind>(const Kind& /*operation*/) {
        Kind::encode_result({write.steps[first], outcome.results[first], machine},
                            *message.add_results());
        first += Kind::audit_names.size();
    });
}

}  // namespace

std::string transaction_fault(const server::v1::Transaction& transaction, int operations_max) {
    const int count = transaction.operations_size();
    if (count == 0 || count > operations_max) {
        return "A transaction must have 1 to " + std::to_string(operations_max) + " operations.";
    }
    WrittenNames written;
    for (int number = 0; number < count; ++number) {
        const operations::Position position{
            .is_alone = count == 1,
            .ends_plan = operations_max == planned_operations_max && number == count - 1};
        const auto fault_of = [&](const auto& operation) -> std::string_view {
            const std::string_view own = operation.fault(position);
            return !own.empty() || written.add(operation.steps(latest_version))
                       ? own
                       : "the name is written more than once";
        };
        const std::string_view fault =
            std::visit(fault_of, operation_of(transaction.operations(number)));
        if (!fault.empty()) {
            return (count == 1 ? "The request is invalid: "
                               : "Operation " + std::to_string(number) + " is invalid: ") +
                   std::string(fault) + ".";
        }
    }
    if (!std::move(written).has_sources()) {
        return "The request is invalid: \"moved_from\" must be another name that the transaction "
               "writes or deletes, and only one value can come from it.";
    }
    return {};
}

Version version_needed(const server::v1::Transaction& transaction) {
    const bool is_large = transaction.operations_size() > small_transaction_operations_max ||
                          transaction.omits_prev_values();
    Version version = is_large ? large_transactions_version : transactions_version;
    for_each_operation(transaction, [&version](const auto& operation) {
        version = std::max(version, operation.version_needed());
    });
    return version;
}

bool only_reads(const server::v1::Transaction& transaction) {
    return std::ranges::all_of(transaction.operations(), [](const OperationMessage& message) {
        return effect_of(message) == Effect::reads;
    });
}

std::vector<NameUse> uses_of(const server::v1::Transaction& transaction, Version version) {
    return uses_of(decode_steps(transaction, version), version);
}

std::vector<std::string_view> stored_names(const server::v1::Transaction& transaction) {
    std::vector<std::string_view> names;
    for_each_operation(transaction, [&names]<class Kind>(const Kind& operation) {
        if constexpr (Kind::effect >= Effect::stores) {
            names.push_back(operation.steps(latest_version).front().name);
        }
    });
    return names;
}

void for_each_audited(const server::v1::Transaction& transaction, bool with_checks,
                      const AuditSink& sink) {
    for_each_operation(transaction, [&]<class Kind>(const Kind& operation) {
        const auto steps = operation.steps(latest_version);
        for (std::size_t i = 0; i < steps.size(); ++i) {
            if (with_checks || steps[i].action != Write::Action::check) {
                sink(Kind::audit_names[i], steps[i].name);
            }
        }
    });
}

std::optional<Write> decode_transaction(const server::v1::TransactionCommand& command,
                                        Version version) {
    const server::v1::Transaction& transaction = command.transaction();
    if ((version < latest_version && version < version_needed(transaction)) ||
        !transaction_fault(transaction, planned_operations_max).empty() ||
        command.idempotency_key().size() > idempotency_key_bytes_max) {
        return std::nullopt;
    }
    Write write = decode_steps(transaction, version);
    link_steps(write.steps);
    write.idempotency = {command.idempotency_key(), command.idempotency_fingerprint()};
    write.backlog_values = write.steps.size();
    return write;
}

void work_out_contents(const StateMachine& machine, Write& write) {
    std::size_t first = 0;
    std::size_t taken_bytes = 0;
    std::size_t largest_bytes = 0;
    for_each_operation(*write.transaction, [&]<class Kind>([[maybe_unused]] const Kind& operation) {
        if constexpr (Kind::effect == Effect::computes) {
            const std::size_t bytes = operation.work_out(machine, write.steps[first], write);
            taken_bytes += bytes;
            largest_bytes = std::max(largest_bytes, bytes);
        }
        first += Kind::audit_names.size();
    });
    // The history gets these bytes, although the command is small.
    write.breaks_limits = taken_bytes > std::max(largest_bytes, returned_bytes_max);
}

Output transaction_output(const Write& write, const Write::Outcome& outcome,
                          const StateMachine& machine) {
    const Index index = machine.applied_index();
    server::v1::TransactionOutput message;
    message.set_index(index);
    if (outcome.failures.empty()) {
        encode_results(write, outcome, machine, message);
    } else {
        encode_failures(write, outcome, message);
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
    const auto& messages = parsed.transaction().transaction().operations();
    const std::optional<Write> write =
        messages.empty() ? Write() : decode_transaction(parsed.transaction(), machine.version());
    if (!write || std::ranges::any_of(write->steps, &Write::Step::keeps_expiry) ||
        std::ranges::contains(messages, Effect::computes, effect_of)) {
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
