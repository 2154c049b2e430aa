#include "fsm/interpreter.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <string>
#include <utility>

#include "fsm/text.h"
#include "fsm/token_command.h"
#include "fsm/transaction.h"

namespace cairn::fsm {

namespace {

namespace seed = ::atomix::multiraft::atomic::value::v1;

// None: an input that isn't for the log.
Output::Kind kind_of(seed::AtomicValueInput::InputCase input) {
    switch (input) {
        case seed::AtomicValueInput::kGet:
            return Output::Kind::get;
        case seed::AtomicValueInput::kSet:
            return Output::Kind::set;
        case seed::AtomicValueInput::kUpdate:
            return Output::Kind::update;
        case seed::AtomicValueInput::kDelete:
            return Output::Kind::remove;
        default:
            return Output::Kind::none;
    }
}

// The token that a sender is, or has signed in with; 0: none.
TokenId owner_of(TokenId sender, const TokenTable& tokens) {
    const Token* token = tokens.find(sender);
    while (token != nullptr && token->parent != 0) {
        token = tokens.find(token->parent);
    }
    return token == nullptr ? 0 : token->id;
}

// Snapshots before version 7 have no place for them.
void remove_leases(Output& output) {
    for (std::optional<Value>* const value : {&output.value, &output.prev_value}) {
        if (*value) {
            (*value)->lease = nullptr;
        }
    }
}

}  // namespace

StateMachine::Interpreter::ValueInput StateMachine::Interpreter::input_of(
    const server::v1::ValueCommand& command) {
    const seed::AtomicValueInput& message = command.input();
    ValueInput input{.kind = kind_of(message.input_case()),
                     .name = command.name(),
                     .create_only = command.create_only(),
                     .idempotency = {command.idempotency_key(), command.idempotency_fingerprint()}};
    const auto add_value = [&input](const auto& write) {
        input.value = write.value();
        input.ttl = write.has_ttl() ? &write.ttl() : nullptr;
    };
    if (message.has_set()) {
        add_value(message.set());
    } else if (message.has_update()) {
        add_value(message.update());
        input.prev_index = message.update().prev_index();
    } else {
        input.prev_index = message.delete_().prev_index();
    }
    return input;
}

Output StateMachine::Interpreter::run(StateMachine& machine, std::string_view bytes,
                                      std::vector<Event>& events) {
    if (const std::optional<PlainSet> set = read_plain_set(bytes)) {
        set_author(machine, set->sender);
        return run(machine, set->sender,
                   {.kind = Output::Kind::set, .name = set->name, .value = set->value}, events);
    }
    Output output = parse_and_run(machine, bytes, events);
    arena_.Reset();
    return output;
}

Output StateMachine::Interpreter::parse_and_run(StateMachine& machine, std::string_view bytes,
                                                std::vector<Event>& events) {
    Output invalid{.status = Status::invalid};
    if (bytes.size() > static_cast<std::size_t>(std::numeric_limits<int>::max())) {
        return invalid;
    }
    auto* command = google::protobuf::Arena::CreateMessage<server::v1::Command>(&arena_);
    if (!command->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        return invalid;
    }
    set_author(machine, command->sender());
    switch (command->command_case()) {
        case server::v1::Command::kValue:
            return run(machine, command->sender(), input_of(command->value()), events);
        case server::v1::Command::kClock:
            machine.reduce_backlog(backlog_values_per_clock, events);
            set_clock(machine, command->clock());
            return {};
        case server::v1::Command::kVersion:
            raise_version(machine, command->version());
            return {};
        case server::v1::Command::kTokens:
            return run(machine, command->sender(), command->tokens());
        case server::v1::Command::kTransaction:
            return run(machine, command->sender(), command->transaction(), events);
        case server::v1::Command::COMMAND_NOT_SET:
            if (!command->GetReflection()->GetUnknownFields(*command).empty()) {
                machine.version_ = std::max(machine.version_, latest_version + 1);
            }
            return invalid;
    }
    return invalid;
}

void StateMachine::Interpreter::set_clock(StateMachine& machine,
                                          const server::v1::ClockCommand& command) {
    if (!command.has_utc_offset_ns()) {
        return;
    }
    machine.utc_offset_ns_ = command.utc_offset_ns();
    if (machine.version_ < attributes_version) {
        machine.write_times_.note_offset(machine.applied_index_, machine.time_ns_,
                                         machine.utc_offset_ns_);
    }
}

void StateMachine::Interpreter::raise_version(StateMachine& machine,
                                              const server::v1::VersionCommand& command) {
    const Version before =
        std::exchange(machine.version_, std::max(machine.version_, command.version()));
    if (before >= attributes_version || machine.version_ < attributes_version) {
        return;
    }
    std::vector<ClockPeriod> periods;
    for (const server::v1::ClockPeriod& period : command.clock_periods()) {
        periods.push_back({period.first(), period.offset_ns()});
    }
    machine.write_times_.freeze(periods, command.known_index(), machine.utc_offset_ns_,
                                machine.applied_index_);
    if (command.revoked_tokens_size() == 0) {
        return;
    }
    auto tokens = std::make_shared<TokenTable>(*machine.tokens_);
    for (const TokenId id : command.revoked_tokens()) {
        if (tokens->find(id) == nullptr) {
            tokens->remember_revoked(id, true);
        }
    }
    machine.tokens_ = std::move(tokens);
}

Output StateMachine::Interpreter::run(StateMachine& machine, TokenId sender,
                                      const server::v1::TokenCommand& command) {
    if (machine.version_ < tokens_version) {
        return {.status = Status::invalid, .kind = Output::Kind::tokens};
    }
    const Token* const target = machine.tokens_->find(command.revoke());
    const bool revokes_admin = target != nullptr && target->is_permanent_admin();
    Output output = run_token_command(
        command, {sender, machine.applied_index_, machine.time_ns_, machine.version_},
        machine.tokens_);
    if (output.status != Status::ok) {
        return output;
    }
    if (revokes_admin && machine.version_ < strict_access_version) {
        machine.early_revocations_.add(command.revoke());
    }
    for (const server::v1::Token& created : command.create()) {
        machine.early_revocations_.remove(created.id());
    }
    return output;
}

void StateMachine::Interpreter::set_author(StateMachine& machine, TokenId sender) {
    const Token* const token = machine.tokens_->find(sender);
    if (token != nullptr && (!last_author_ || *last_author_ != token->name)) {
        last_author_ = Bytes(token->name);
    }
    machine.author_ = token == nullptr ? nullptr : last_author_;
}

Status StateMachine::Interpreter::authorize(const StateMachine& machine, TokenId sender,
                                            Access access, std::string_view name) {
    if (machine.tokens_->empty()) {
        return Status::ok;
    }
    const Token* const token = machine.tokens_->find(sender);
    if (token == nullptr) {
        return Status::unauthorized;
    }
    return token->allows(access, name) ? Status::ok : Status::forbidden;
}

Output StateMachine::Interpreter::run(StateMachine& machine, TokenId sender,
                                      const ValueInput& input, std::vector<Event>& events) {
    // Only a set can have this condition, and it must not be ignored.
    const bool misplaced = input.create_only && input.kind != Output::Kind::set;
    if (input.kind == Output::Kind::none || misplaced || !valid_name(input.name) ||
        input.idempotency.key.size() > idempotency_key_bytes_max) {
        return {.status = Status::invalid};
    }
    const Access access = input.kind == Output::Kind::get ? Access::read : Access::write;
    const Status authorized = authorize(machine, sender, access, input.name);
    if (authorized != Status::ok) {
        return {.status = authorized, .kind = input.kind};
    }
    return run_once(machine, sender, input.kind, input.idempotency, [&] {
        Output output = run(machine, input, events);
        if (machine.version_ < attributes_version) {
            remove_leases(output);
        }
        return output;
    });
}

Output StateMachine::Interpreter::run(StateMachine& machine, TokenId sender,
                                      const server::v1::TransactionCommand& command,
                                      std::vector<Event>& events) {
    constexpr Output::Kind kind = Output::Kind::transaction;
    const server::v1::Transaction& transaction = command.transaction();
    if (machine.version_ < version_needed(transaction) || !transaction_fault(transaction).empty() ||
        command.idempotency_key().size() > idempotency_key_bytes_max) {
        return {.status = Status::invalid, .kind = kind};
    }
    for (const NameUse& use : uses_of(transaction, machine.version_)) {
        const Status allowed = authorize(machine, sender, use.access, use.name);
        if (allowed != Status::ok) {
            return {.status = allowed, .kind = kind};
        }
    }
    machine.reduce_backlog(static_cast<std::size_t>(transaction.operations_size()), events);
    return run_once(machine, sender, kind,
                    {command.idempotency_key(), command.idempotency_fingerprint()},
                    [&] { return TransactionRun(machine, transaction, events).run(); });
}

template <typename Run>
Output StateMachine::Interpreter::run_once(StateMachine& machine, TokenId sender, Output::Kind kind,
                                           const Idempotency& idempotency, Run run) {
    if (idempotency.key.empty()) {
        return run();
    }
    const TokenId owner =
        machine.version_ >= strict_access_version ? owner_of(sender, *machine.tokens_) : 0;
    std::string key(idempotency.key);
    const KeptOutcome* kept = machine.kept_.find(key, machine.time_ns_);
    // The same request is a retry with any token, because tokens get replaced. But whoever guesses
    // a key must not be able to make the write with that key fail.
    if (owner != 0) {
        std::string own_key = private_key(owner, key);
        const KeptOutcome* const own = machine.kept_.find(own_key, machine.time_ns_);
        const bool is_taken = kept != nullptr && kept->owner != 0 && kept->owner != owner &&
                              kept->fingerprint != idempotency.fingerprint;
        if (own != nullptr || is_taken) {
            kept = own;
            key = std::move(own_key);
        }
    }
    if (kept != nullptr) {
        return kept->fingerprint == idempotency.fingerprint
                   ? kept->output
                   : Output{.status = Status::idempotency_mismatch, .kind = kind};
    }
    Output output = run();
    if (output.status != Status::invalid) {
        machine.kept_.keep(machine.applied_index_, machine.time_ns_, std::move(key),
                           idempotency.fingerprint, output, machine.pinned_outcomes(), owner);
    }
    return output;
}

// What a set or an update writes; none if it is too large or the ttl is invalid.
std::optional<Value> StateMachine::Interpreter::new_value(const StateMachine& machine,
                                                          const ValueInput& input) {
    if (input.value.size() > value_bytes_max) {
        return std::nullopt;
    }
    Value value;
    if (input.ttl != nullptr) {
        const auto ttl_ns = ttl_ns_of(*input.ttl);
        if (!ttl_ns || *ttl_ns > std::numeric_limits<std::int64_t>::max() - machine.time_ns_) {
            return std::nullopt;
        }
        value.deadline_ns = machine.time_ns_ + *ttl_ns;
    }
    value.index = machine.applied_index_;
    value.bytes = Bytes(input.value);
    return value;
}

Output StateMachine::Interpreter::run(StateMachine& machine, const ValueInput& input,
                                      std::vector<Event>& events) {
    const Output::Kind kind = input.kind;
    const bool is_update = kind == Output::Kind::update;
    std::optional<Value> value;
    if (is_update || kind == Output::Kind::set) {
        value = new_value(machine, input);
        if (!value) {
            return {.status = Status::invalid, .kind = kind};
        }
    }
    Output output{.kind = kind};
    Stored* const found = machine.find_for_command(input.name, events);
    if (found == nullptr) {
        if (kind != Output::Kind::set) {
            return {.status = Status::not_found, .kind = kind};
        }
        output.created = true;
        output.index = machine.applied_index_;
        machine.create(input.name, StoredValue{std::move(*value)}, events);
        return output;
    }
    output.index = found->index();
    if (input.prev_index != 0 && input.prev_index != found->index()) {
        output.status = Status::conflict;
    } else if (input.create_only) {
        output.status = Status::already_exists;
    } else if (kind == Output::Kind::get) {
        output.value = found->value();
    } else if (kind == Output::Kind::remove) {
        output.value = machine.remove(*found, false, events);
    } else {
        output.index = machine.applied_index_;
        machine.replace(*found, StoredValue{std::move(*value)}, events);
        if (is_update) {
            output.prev_value = events.back().prev_value;
        }
    }
    return output;
}

}  // namespace cairn::fsm
