#include "fsm/interpreter.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <string>
#include <utility>

#include "fsm/access/token_command.h"
#include "fsm/access/user_command.h"
#include "fsm/arena_message.h"
#include "fsm/etcd/commands.h"
#include "fsm/etcd/txn.h"
#include "fsm/text.h"
#include "fsm/transaction.h"

namespace cairn::fsm {

namespace {

Write single_write(Output::Kind kind, const Write::Operation& operation) {
    return {.kind = kind, .operations = {operation}, .expires_first = operation.name};
}

// None if the command is invalid.
std::optional<Write> decode_single_write(const server::v1::ValueCommand& command,
                                         std::int64_t time_ns, Version version) {
    const auto& input = command.input();
    const auto put = [&](Output::Kind kind, const auto& message, Write::Condition condition) {
        const std::int64_t ttl_ns = ttl_ns_of(message.ttl()).value_or(0);
        Write write = single_write(
            kind, {Write::Action::put, command.name(), condition, ttl_ns, message.value()});
        write.operations.front().marks = wanted_marks_of(command);
        write.breaks_limits = message.value().size() > value_bytes_max ||
                              (message.has_ttl() && ttl_ns == 0) ||
                              ttl_ns > std::numeric_limits<std::int64_t>::max() - time_ns;
        return write;
    };
    const auto existing = Write::Condition::existing(
        input.has_update() ? input.update().prev_index() : input.delete_().prev_index());
    Write write;
    if (input.has_set()) {
        write = put(Output::Kind::set, input.set(),
                    command.create_only() ? Write::Condition::exactly(0) : Write::Condition());
    } else if (input.has_update()) {
        write = put(Output::Kind::update, input.update(), existing);
    } else if (input.has_delete_()) {
        write =
            single_write(Output::Kind::remove, {Write::Action::remove, command.name(), existing});
    } else if (input.has_get()) {
        write = single_write(Output::Kind::get, {Write::Action::get, command.name(), existing});
    }
    write.idempotency = {command.idempotency_key(), command.idempotency_fingerprint()};
    // Only a set can have this condition, and it must not be ignored.
    const bool is_misplaced = command.create_only() && !input.has_set();
    if (write.operations.empty() || is_misplaced || !is_storable_name(command.name(), version) ||
        write.idempotency.key.size() > idempotency_key_bytes_max) {
        return std::nullopt;
    }
    return write;
}

Output single_write_output(const Write& write, Write::Outcome outcome,
                           const StateMachine& machine) {
    Output output{.kind = write.kind, .index = machine.applied_index()};
    if (!outcome.failures.empty()) {
        output.index = outcome.failures.front().current_index;
        output.status = output.index == 0                 ? Status::not_found
                        : write.kind == Output::Kind::set ? Status::already_exists
                                                          : Status::conflict;
        return output;
    }
    std::optional<Value>& found = outcome.results.front().found;
    if (found && machine.version() < attributes_version) {
        found->lease = nullptr;  // snapshots have no place for it
    }
    if (write.kind == Output::Kind::set) {
        output.created = !found;
    } else if (write.kind == Output::Kind::update) {
        output.prev_value = std::move(found);
    } else {
        output.index = found->index;
        output.value = std::move(found);
    }
    return output;
}

Status check_freeze(const Freeze& freeze, const server::v1::Command& command) {
    const Index reservation = command.tokens().reservation();
    const bool is_from_client = command.has_value() || command.has_tokens() ||
                                command.has_transaction() || command.has_etcd() ||
                                command.has_forget() || command.has_users();
    if ((freeze.is_frozen() && is_from_client) ||
        (reservation != 0 && reservation <= freeze.fenced_index)) {
        return Status::frozen;
    }
    // An operator may want to lock a client out before resuming. During a move this is refused,
    // because the copy would miss the revocation.
    const bool is_allowed =
        (command.tokens().revoke() != 0 || takes_access_away(command.users())) &&
        !freeze.suspension.is_for_move();
    return freeze.suspension.is_suspended && is_from_client && !is_allowed ? Status::suspended
                                                                           : Status::ok;
}

}  // namespace

Output StateMachine::Interpreter::run(std::string_view bytes, bool is_awaited) {
    // Every node runs these most common commands, for which protobuf's parser is much slower.
    if (is_etcd_command(bytes)) {
        const std::optional<PlainSet> put = read_plain_put(bytes);
        if (put && content_fault(put->name, put->value) == Refusal::none && begin_plain(*put) &&
            check_etcd_sender() == Status::ok) {
            return EtcdCommands::run_plain_put(machine_, sender_.token(), *put, events_,
                                               is_awaited);
        }
    } else if (const std::optional<PlainSet> set = read_plain_set(bytes);
               set && is_storable_name(set->name, machine_.version_) &&
               set->value.size() <= value_bytes_max && begin_plain(*set)) {
        return run(
            single_write(Output::Kind::set,
                         {.action = Write::Action::put, .name = set->name, .value = set->value}));
    }
    ArenaMessage<server::v1::Command, 2048> parsed;
    server::v1::Command& command = parsed.get();
    if (bytes.size() > static_cast<std::size_t>(std::numeric_limits<int>::max()) ||
        !command.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        return {.status = Status::invalid};
    }
    if (const Status status = check_freeze(machine_.freeze_, command); status != Status::ok) {
        return {.status = status};
    }
    set_sender({*machine_.tokens_, command}, command.administrator());
    if (!command.comment().empty() && !set_comment(command.comment())) {
        return {.status = Status::invalid};
    }
    machine_.is_cluster_full_ = command.is_cluster_full();
    return run(command, is_awaited);
}

bool StateMachine::Interpreter::begin_plain(const PlainSet& set) {
    const Sender* const identity =
        set.identity.empty() ? nullptr
                             : machine_.last_identity_.find(machine_.tokens_, set.identity);
    const bool is_usual = (identity != nullptr || set.identity.empty()) &&
                          !machine_.freeze_.is_frozen() && !machine_.is_suspended();
    if (is_usual) {
        set_sender(identity != nullptr ? *identity : Sender(*machine_.tokens_, set.sender), {});
    }
    return is_usual;
}

Output StateMachine::Interpreter::run(const server::v1::Command& command, bool is_awaited) {
    Output invalid{.status = Status::invalid};
    switch (command.command_case()) {
        case server::v1::Command::kValue: {
            const auto write =
                decode_single_write(command.value(), machine_.time_ns_, machine_.version_);
            return write ? run(*write) : invalid;
        }
        case server::v1::Command::kClock:
            machine_.reduce_backlog(backlog_values_per_clock, events_);
            set_clock(command.clock());
            return {};
        case server::v1::Command::kVersion:
            raise_version(command.version());
            return {};
        case server::v1::Command::kTokens:
            return run(command.tokens());
        case server::v1::Command::kUsers:
            return run(command.users());
        case server::v1::Command::kTransaction: {
            auto write = decode_transaction(command.transaction(), machine_.version_);
            invalid.kind = Output::Kind::transaction;
            if (write) {
                work_out_contents(machine_, *write);
            }
            return write ? run(*write) : invalid;
        }
        case server::v1::Command::kEtcd:
            return run(command.etcd(), is_awaited);
        case server::v1::Command::kStore:
            return run(command.store());
        case server::v1::Command::kFreeze:
            return run(command.freeze());
        case server::v1::Command::kEvict:
            if (machine_.version_ < eviction_version) {
                return invalid;
            }
            machine_.evict(decode_limits(command.evict()));
            return {};
        case server::v1::Command::kForget:
            return {.status = forget(command.forget())};
        case server::v1::Command::COMMAND_NOT_SET:
            if (!command.GetReflection()->GetUnknownFields(command).empty()) {
                machine_.version_ = std::max(machine_.version_, latest_version + 1);
            }
            return invalid;
    }
    return invalid;
}

void StateMachine::Interpreter::set_clock(const server::v1::ClockCommand& command) {
    if (!command.has_utc_offset_ns()) {
        return;
    }
    machine_.side_effects_ = SideEffects::attributes;
    machine_.utc_offset_ns_ = command.utc_offset_ns();
    if (machine_.version_ < attributes_version) {
        machine_.write_times_.note_offset(machine_.applied_index_, machine_.time_ns_,
                                          machine_.utc_offset_ns_);
    }
}

void StateMachine::Interpreter::raise_version(const server::v1::VersionCommand& command) {
    machine_.side_effects_ = SideEffects::command;
    const Version before =
        std::exchange(machine_.version_, std::max(machine_.version_, command.version()));
    if (machine_.version_ >= limits_version) {
        machine_.set_limits(command.has_limits() ? decode_limits(command.limits())
                                                 : machine_.limits_);
    }
    if (before < etcd_version) {
        machine_.note_change({});
    }
    if (before >= attributes_version || machine_.version_ < attributes_version) {
        return;
    }
    std::vector<ClockPeriod> periods;
    for (const server::v1::ClockPeriod& period : command.clock_periods()) {
        periods.push_back({period.first(), period.offset_ns()});
    }
    machine_.write_times_.freeze(periods, command.known_index(), machine_.utc_offset_ns_,
                                 machine_.applied_index_);
    if (command.revoked_tokens_size() == 0) {
        return;
    }
    auto tokens = std::make_shared<TokenTable>(*machine_.tokens_);
    for (const TokenId id : command.revoked_tokens()) {
        if (tokens->find(id) == nullptr) {
            tokens->remember_revoked(id, true);
        }
    }
    machine_.tokens_ = std::move(tokens);
}

Output StateMachine::Interpreter::run(const server::v1::TokenCommand& command) {
    if (machine_.version_ < tokens_version) {
        return {.status = Status::invalid, .kind = Output::Kind::tokens};
    }
    const Token* const target = machine_.tokens_->find(command.revoke());
    const bool revokes_admin = target != nullptr && target->is_permanent_admin();
    Output output = run_token_command(command,
                                      {sender_, machine_.applied_index_, machine_.time_ns_,
                                       machine_.version_, machine_.utc_offset_ns_},
                                      machine_.tokens_);
    if (output.status != Status::ok) {
        return output;
    }
    machine_.side_effects_ = SideEffects::command;
    if (revokes_admin && machine_.version_ < strict_access_version) {
        machine_.early_revocations_.add(command.revoke());
    }
    for (const server::v1::Token& created : command.create()) {
        machine_.early_revocations_.remove(created.id());
    }
    return output;
}

Output StateMachine::Interpreter::run(const server::v1::UserCommand& command) {
    // Only a node that has checked the password sends a sign-in.
    const bool is_sign_in = command.action() == server::v1::UserCommand::SIGN_IN;
    const Status status = machine_.version_ < users_version ? Status::invalid
                          : is_sign_in                      ? Status::ok
                                                            : check_administrator();
    if (status != Status::ok) {
        return {.status = status, .kind = Output::Kind::etcd};
    }
    const SharedTokens before = machine_.tokens_;
    server::v1::EtcdOutput output;
    output.set_refusal(static_cast<std::uint32_t>(
        run_user_command(command, machine_.applied_index_, machine_.tokens_)));
    if (machine_.tokens_ != before) {
        machine_.side_effects_ = SideEffects::command;
    }
    return {.kind = Output::Kind::etcd,
            .index = machine_.revision_,
            .value = Value{Bytes(output.SerializeAsString()), machine_.applied_index_}};
}

Status StateMachine::Interpreter::check_etcd_sender() const {
    if (machine_.version_ < etcd_version) {
        return Status::invalid;
    }
    const bool is_stranger = sender_.token() == nullptr && !machine_.tokens_->trusts(sender_.id());
    return is_stranger ? Status::unauthorized : Status::ok;
}

Output StateMachine::Interpreter::run(const server::v1::EtcdCommand& command, bool is_awaited) {
    if (const Status status = check_etcd_sender(); status != Status::ok) {
        return {.status = status, .kind = Output::Kind::etcd};
    }
    return EtcdCommands(machine_, sender_.token(), stamp_ns_, events_).run(command, is_awaited);
}

Output StateMachine::Interpreter::run(const server::v1::StoreCommand& command) {
    if (machine_.version_ < version_of(command) ||
        machine_.tokens_->is_of_store() != command.has_own_name()) {
        return {.status = Status::invalid};
    }
    const server::v1::CertificateChange& change = command.certificate_change();
    const bool binds = change.action() == server::v1::CertificateChange::BIND;
    const bool is_of_client = command.has_create() || command.has_update() ||
                              command.has_remove() || (!binds && !change.is_replayed());
    if (const Status rights = check_administrator(); is_of_client && rights != Status::ok) {
        return {.status = rights};
    }
    const auto is_of_user = [this](const std::string& name) {
        return machine_.catalog_->certificates().is_of_user(name, *machine_.tokens_);
    };
    if (binds && !change.is_replayed() && std::ranges::any_of(change.names(), is_of_user)) {
        return {.status = Status::conflict};
    }
    auto next = std::make_shared<Catalog>(*machine_.catalog_);
    if (command.has_saved_backups()) {
        // It stays out of the history, or each backup would cause a change to back up.
        next->record_backups(command.saved_backups(), machine_.utc_ns());
        machine_.catalog_ = std::move(next);
        return {};
    }
    // Before the first store, this state has all bindings itself.
    if (machine_.version_ >= bound_certificates_version && next->stores().empty() &&
        command.has_create()) {
        next->add_certificates({BoundCertificates::of(*machine_.tokens_).ids, true});
    }
    Output output = next->run(command, machine_.applied_index_);
    if (output.status == Status::ok) {
        // A restored cluster has other members, and an older client can't replay a second deletion.
        const bool is_repeated = command.has_finish_deletion() &&
                                 machine_.catalog_->find(command.finish_deletion()) == nullptr;
        if (!command.has_client_addresses() && !is_repeated) {
            machine_.side_effects_ = SideEffects::command;
        }
        machine_.catalog_ = std::move(next);
    }
    return output;
}

Output StateMachine::Interpreter::run(const server::v1::FreezeCommand& command) {
    if (machine_.version_ < (command.has_set_suspension() ? suspension_version : freeze_version)) {
        return {.status = Status::invalid};
    }
    const bool was_suspended = machine_.is_suspended();
    Output output = machine_.freeze_.run(command, machine_.size(), *machine_.tokens_);
    if (was_suspended && !machine_.is_suspended()) {
        machine_.restart_leases(stamp_ns_);
        machine_.time_ns_ = stamp_ns_;
    }
    if (output.status == Status::ok) {
        machine_.side_effects_ = SideEffects::command;
    }
    return output;
}

Status StateMachine::Interpreter::check_administrator() const {
    if (sender_.token() == nullptr) {
        return machine_.tokens_->trusts(sender_.id()) ? Status::ok : Status::unauthorized;
    }
    return sender_.token()->allows(Access::admin) ? Status::ok : Status::forbidden;
}

Status StateMachine::Interpreter::forget(Index index) {
    if (const Status rights = check_administrator(); rights != Status::ok) {
        return rights;
    }
    if (machine_.version_ < history_version || index >= machine_.applied_index_) {
        return Status::invalid;
    }
    machine_.side_effects_ = SideEffects::command;
    machine_.forget_until(index);
    return Status::ok;
}

void StateMachine::Interpreter::set_sender(Sender sender, std::string_view administrator) {
    sender_ = std::move(sender);
    const bool is_valid = !administrator.empty() && administrator.size() <= token_name_bytes_max &&
                          valid_name(administrator);
    const std::string_view name = sender_.token() != nullptr ? sender_.token()->name
                                  : is_valid                 ? administrator
                                                             : std::string_view();
    if (!name.empty() && machine_.last_author_.author() != name) {
        machine_.last_author_ = Attribution(name);
    }
    machine_.attribution_ = name.empty() ? Attribution() : machine_.last_author_;
}

// Before its version, the comment is ignored, as earlier releases do.
bool StateMachine::Interpreter::set_comment(std::string_view comment) {
    if (machine_.version_ < comments_version) {
        return true;
    }
    if (!is_valid_comment(comment)) {
        return false;
    }
    machine_.attribution_ = Attribution(machine_.attribution_.author(), comment);
    return true;
}

Output StateMachine::Interpreter::run(const Write& write) {
    const Status rights = check_rights(write, sender_, *machine_.tokens_, machine_.version_);
    if (rights != Status::ok) {
        return {.status = rights, .kind = write.kind};
    }
    machine_.reduce_backlog(write.backlog_values, events_);
    return write.idempotency.key.empty() ? carry_out(write) : carry_out_once(write);
}

Output StateMachine::Interpreter::carry_out(const Write& write) {
    Write::Outcome outcome = WriteEngine(machine_, write, events_).run(sender_.token());
    if (outcome.refusal != Status::ok) {
        return {.status = outcome.refusal, .kind = write.kind};
    }
    return write.kind == Output::Kind::transaction
               ? transaction_output(write, outcome, machine_)
               : single_write_output(write, std::move(outcome), machine_);
}

Output StateMachine::Interpreter::carry_out_once(const Write& write) {
    const Idempotency& idempotency = write.idempotency;
    const TokenId owner =
        machine_.version_ >= strict_access_version ? machine_.tokens_->account_of(sender_.id()) : 0;
    std::string key(idempotency.key);
    const KeptOutcome* const kept =
        machine_.kept_.find_for(owner, idempotency.fingerprint, key, machine_.time_ns_);
    if (kept != nullptr) {
        return kept->fingerprint == idempotency.fingerprint
                   ? kept->output
                   : Output{.status = Status::idempotency_mismatch, .kind = write.kind};
    }
    Output output = carry_out(write);
    if (output.status <= Status::already_exists) {
        machine_.kept_.keep(machine_.applied_index_, machine_.time_ns_, std::move(key),
                            idempotency.fingerprint, output, machine_.pinned_outcomes(), owner);
    }
    return output;
}

}  // namespace cairn::fsm
