#include "fsm/create_command.h"

#include <algorithm>
#include <charconv>
#include <tuple>

#include <google/protobuf/io/coded_stream.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command_cost.h"
#include "fsm/invariant.h"
#include "fsm/transaction.h"
#include "fsm/values/name_hash.h"
#include "fsm/wire_format.h"

namespace cairn::fsm {

namespace {

// `Message` is a ValueCommand or a TransactionCommand.
template <class Message>
Idempotency idempotency_in(std::string_view message) {
    Idempotency found{find_field(message, Message::kIdempotencyKeyFieldNumber).bytes};
    const std::string_view bytes =
        find_field(message, Message::kIdempotencyFingerprintFieldNumber).bytes;
    if (bytes.size() == sizeof found.fingerprint) {
        std::ignore = google::protobuf::io::CodedInputStream::ReadLittleEndian64FromArray(
            reinterpret_cast<const std::uint8_t*>(bytes.data()), &found.fingerprint);
    }
    return found;
}

std::optional<CreateCommand> read_create_set(std::string_view value_command) {
    using Message = server::v1::ValueCommand;
    if (find_field(value_command, Message::kCreateOnlyFieldNumber).varint == 0) {
        return std::nullopt;
    }
    return CreateCommand{.name = find_field(value_command, Message::kNameFieldNumber).bytes,
                         .idempotency = idempotency_in<Message>(value_command)};
}

std::optional<CreateCommand> read_create_transaction(std::string_view transaction_command) {
    using Message = server::v1::TransactionCommand;
    using Put = server::v1::TransactionOperation::Put;
    std::string_view operations =
        find_field(transaction_command, Message::kTransactionFieldNumber).bytes;
    const Field put = first_field(take_field(operations).bytes);
    if (!operations.empty() || put.number != server::v1::TransactionOperation::kPutFieldNumber ||
        find_field(put.bytes, Put::kCreateFieldNumber).varint == 0) {
        return std::nullopt;
    }
    const Field name_bytes = find_field(put.bytes, Put::kNameBytesFieldNumber);
    return CreateCommand{.name = name_bytes.number != 0
                                     ? name_bytes.bytes
                                     : find_field(put.bytes, Put::kNameFieldNumber).bytes,
                         .idempotency = idempotency_in<Message>(transaction_command),
                         .is_transaction = true};
}

// Clients can't send a key with spaces, and only the same request has the same fingerprint. So no
// other request can use a derived key. Nodes of all releases must derive the same keys.
std::string derived_key_prefix(const Idempotency& idempotency) {
    return std::to_string(siphash({0, idempotency.fingerprint}, idempotency.key)) + ' ' +
           std::to_string(siphash({1, idempotency.fingerprint}, idempotency.key)) + ' ';
}

// No value has this index, so the state machine only keeps the refusal.
void replace_with_failing_delete(const CreateCommand& create, server::v1::Command& command) {
    constexpr Index impossible_index = UINT64_MAX;
    server::v1::TransactionCommand& body = *command.mutable_transaction();
    body.set_idempotency_fingerprint(create.idempotency.fingerprint);
    body.clear_transaction();
    auto& operation = *body.mutable_transaction()->add_operations()->mutable_delete_();
    set_any_name(create.name, operation);
    operation.set_prev_index(impossible_index);
}

}  // namespace

std::optional<CreateCommand> read_create(std::string_view command) {
    using server::v1::Command;
    const Field set = find_field(command, Command::kValueFieldNumber);
    std::optional<CreateCommand> create =
        set.number != 0
            ? read_create_set(set.bytes)
            : read_create_transaction(find_field(command, Command::kTransactionFieldNumber).bytes);
    if (create) {
        create->sender = sender_of(command);
    }
    return create;
}

std::string with_key_number(std::string_view command, std::uint64_t number) {
    if (number == 0) {
        return std::string(command);
    }
    const std::optional<CreateCommand> create = read_create(command);
    server::v1::Command message;
    const bool is_parsed = message.ParseFromArray(command.data(), static_cast<int>(command.size()));
    FSM_INVARIANT(create && is_parsed);
    if (number == give_up_key_number) {
        replace_with_failing_delete(*create, message);
    }
    *(message.has_transaction() ? message.mutable_transaction()->mutable_idempotency_key()
                                : message.mutable_value()->mutable_idempotency_key()) =
        derived_key_prefix(create->idempotency) + std::to_string(number);
    // Readers that don't parse a command expect its body first.
    message.clear_sender();
    std::string changed = message.SerializeAsString();
    if (create->sender != 0) {
        append_sender(create->sender, changed);
    }
    return changed;
}

// A derived key begins with this hash of the client's key; see derived_key_prefix().
std::uint64_t client_key_hash(const Idempotency& idempotency) {
    const std::string_view key = idempotency.key;
    std::uint64_t hash = 0;
    const bool is_derived =
        key.contains(' ') &&
        std::from_chars(key.data(), key.data() + key.size(), hash).ec == std::errc();
    return is_derived ? hash : siphash({0, idempotency.fingerprint}, key);
}

// An unused number doesn't end the search, because the refusal before a success expires first.
FoundKey find_key(const StateMachine& machine, const Idempotency& idempotency, TokenId sender) {
    const TokenId owner =
        machine.version() >= strict_access_version ? machine.tokens()->account_of(sender) : 0;
    const std::string prefix = derived_key_prefix(idempotency);
    std::string give_up_key = prefix + std::to_string(give_up_key_number);
    const KeptOutcome* const give_up =
        machine.kept().find_for(0, idempotency.fingerprint, give_up_key, machine.time_ns());
    FoundKey found{.is_given_up = give_up != nullptr};
    for (std::uint64_t number = 0; number < key_numbers_max; ++number) {
        std::string key =
            number == 0 ? std::string(idempotency.key) : prefix + std::to_string(number);
        const KeptOutcome* const kept = machine.kept().find_for(
            number == 0 ? owner : 0, idempotency.fingerprint, key, machine.time_ns());
        if (kept == nullptr) {
            found.number = found.number.value_or(number);
        } else if (kept->output.status == Status::ok ||
                   kept->fingerprint != idempotency.fingerprint) {
            return {.is_final = true, .number = number};
        } else if (give_up != nullptr && kept->deadline_ns > give_up->deadline_ns) {
            found.number = number;
        }
    }
    return found;
}

bool is_name_taken(const Output& output) {
    if (output.kind != Output::Kind::transaction) {
        return output.status == Status::already_exists;
    }
    const auto is_condition = [](const server::v1::TransactionFailure& failure) {
        return failure.reason() == server::v1::TransactionFailure::CONDITION;
    };
    server::v1::TransactionOutput message;
    return output.status == Status::conflict && output.value &&
           message.ParseFromArray(output.value->bytes.data(),
                                  static_cast<int>(output.value->bytes.size())) &&
           std::ranges::all_of(message.failed(), is_condition);
}

Output name_taken_output(const CreateCommand& create, Index holder_index) {
    if (!create.is_transaction) {
        return {.status = Status::already_exists, .kind = Output::Kind::set, .index = holder_index};
    }
    server::v1::TransactionOutput message;
    server::v1::TransactionFailure& failure = *message.add_failed();
    set_any_name(create.name, failure);
    failure.set_current_index(holder_index);
    return {.status = Status::conflict,
            .kind = Output::Kind::transaction,
            .value = Value{Bytes(message.SerializeAsString())}};
}

}  // namespace cairn::fsm
