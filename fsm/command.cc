#include "fsm/command.h"

#include <algorithm>
#include <cstddef>
#include <tuple>

#include <google/protobuf/duration.pb.h>
#include <google/protobuf/io/coded_stream.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/user_command.h"
#include "fsm/etcd/txn.h"
#include "fsm/serialize.h"
#include "fsm/state_machine.h"
#include "fsm/text.h"
#include "fsm/transaction.h"
#include "fsm/wire_format.h"
#include "fsm/wire_writer.h"

namespace cairn::fsm {

namespace {

namespace seed = ::atomix::multiraft::atomic::value::v1;

constexpr std::int64_t nanoseconds_per_second = 1'000'000'000;

// Unlike append_bytes_field(), it also writes an empty one.
void append_field(int number, std::string_view bytes, std::string& out) {
    append_field_head(number, bytes.size(), &out);
    out += bytes;
}

// Takes the header of a string or a message that is all that is left of `rest`, or with `more` at
// least a part of it. None if there is another field.
std::optional<std::size_t> take_header(int field, bool more, std::string_view& rest) {
    if (rest.empty() || rest.front() != static_cast<char>(field << 3 | 2)) {
        return std::nullopt;
    }
    std::size_t size = 0;
    for (std::size_t at = 1; at < std::min<std::size_t>(rest.size(), 6); ++at) {
        const auto part = static_cast<unsigned char>(rest[at]);
        size |= std::size_t{part & 0x7fU} << 7 * (at - 1);
        if (part < 0x80) {
            rest.remove_prefix(at + 1);
            const bool fits = more ? size <= rest.size() : size == rest.size();
            return fits ? std::optional(size) : std::nullopt;
        }
    }
    return std::nullopt;
}

void set_idempotency(const Idempotency& idempotency, auto& message) {
    message.mutable_idempotency_key()->assign(idempotency.key);
    message.set_idempotency_fingerprint(idempotency.fingerprint);
}

std::size_t append_ttl_field(int number, std::int64_t ttl_ns, std::string* out) {
    using google::protobuf::Duration;
    const auto append_content = [ttl_ns](std::string* to) {
        const auto seconds = static_cast<std::uint64_t>(ttl_ns / nanoseconds_per_second);
        const auto nanos = static_cast<std::uint64_t>(ttl_ns % nanoseconds_per_second);
        const std::size_t bytes = append_number_field(Duration::kSecondsFieldNumber, seconds, to);
        return bytes + append_number_field(Duration::kNanosFieldNumber, nanos, to);
    };
    return append_message_field(number, append_content, out);
}

// Appends the command of a set or an update. `append_input` writes the field `input_number` of its
// AtomicValueInput. Fingerprints are hashes of these bytes, so they must never change.
void append_write(std::string_view name, int input_number, const auto& append_input,
                  bool create_only, const Idempotency& idempotency, WantedMarks marks,
                  std::string& out) {
    using server::v1::ValueCommand;
    const auto append_choice = [&](std::string* to) {
        return append_message_field(input_number, append_input, to);
    };
    const auto append_fields = [&](std::string* to) {
        std::size_t bytes = append_bytes_field(ValueCommand::kNameFieldNumber, name, to);
        bytes += append_message_field(ValueCommand::kInputFieldNumber, append_choice, to);
        bytes += append_number_field(ValueCommand::kCreateOnlyFieldNumber, create_only, to);
        bytes += append_bytes_field(ValueCommand::kIdempotencyKeyFieldNumber, idempotency.key, to);
        bytes += append_fixed64_field(ValueCommand::kIdempotencyFingerprintFieldNumber,
                                      idempotency.fingerprint, to);
        if (marks.is_lock) {
            bytes += append_tagged_varint(ValueCommand::kLockFieldNumber << 3, *marks.is_lock, to);
        }
        return bytes + append_number_field(ValueCommand::kTypeFieldNumber,
                                           static_cast<std::uint64_t>(marks.type), to);
    };
    const std::size_t bytes = append_fields(nullptr);
    out.reserve(out.size() + bytes + command_envelope_bytes);
    append_field_head(server::v1::Command::kValueFieldNumber, bytes, &out);
    append_fields(&out);
}

void encode_value(const Value& value, server::v1::StoredValue& message) {
    message.set_bytes(value.bytes.data(), value.bytes.size());
    message.set_index(value.index);
    message.set_deadline_ns(value.deadline_ns);
    if (value.lease) {
        message.set_lease(value.lease.data(), value.lease.size());
    }
}

std::optional<Value> decode_value(const server::v1::StoredValue& message) {
    if (message.index() == 0 || message.deadline_ns() < 0 ||
        (!message.lease().empty() && !is_storable_name(message.lease()))) {
        return std::nullopt;
    }
    return Value{Bytes(message.bytes()), message.index(), message.deadline_ns(),
                 Bytes::or_null(message.lease())};
}

void encode_seed_value(const Value& value, seed::Value& message) {
    message.set_value(value.bytes.data(), value.bytes.size());
    message.set_index(value.index);
}

}  // namespace

std::optional<Output> find_outcome(const StateMachine& machine, const Idempotency& idempotency,
                                   TokenId sender) {
    const TokenId owner =
        machine.version() >= strict_access_version ? machine.tokens()->account_of(sender) : 0;
    std::string key(idempotency.key);
    const KeptOutcome* const kept =
        key.empty()
            ? nullptr
            : machine.kept().find_for(owner, idempotency.fingerprint, key, machine.time_ns());
    if (kept == nullptr) {
        return std::nullopt;
    }
    return kept->fingerprint == idempotency.fingerprint
               ? kept->output
               : Output{.status = Status::idempotency_mismatch};
}

void encode_set(std::string_view name, std::string_view value, std::optional<std::int64_t> ttl_ns,
                bool create_only, std::string& out, const Idempotency& idempotency,
                WantedMarks marks) {
    using seed::SetInput;
    const auto append_set = [&](std::string* to) {
        const std::size_t bytes = append_bytes_field(SetInput::kValueFieldNumber, value, to);
        return bytes + (ttl_ns ? append_ttl_field(SetInput::kTtlFieldNumber, *ttl_ns, to) : 0);
    };
    append_write(name, seed::AtomicValueInput::kSetFieldNumber, append_set, create_only,
                 idempotency, marks, out);
}

void encode_update(std::string_view name, std::string_view value,
                   std::optional<std::int64_t> ttl_ns, Index prev_index, std::string& out,
                   const Idempotency& idempotency, WantedMarks marks) {
    using seed::UpdateInput;
    const auto append_update = [&](std::string* to) {
        std::size_t bytes = append_bytes_field(UpdateInput::kValueFieldNumber, value, to);
        bytes += append_number_field(UpdateInput::kPrevIndexFieldNumber, prev_index, to);
        return bytes + (ttl_ns ? append_ttl_field(UpdateInput::kTtlFieldNumber, *ttl_ns, to) : 0);
    };
    append_write(name, seed::AtomicValueInput::kUpdateFieldNumber, append_update, false,
                 idempotency, marks, out);
}

void encode_delete(std::string_view name, Index prev_index, std::string& out,
                   const Idempotency& idempotency) {
    seed::AtomicValueInput input;
    input.mutable_delete_()->set_prev_index(prev_index);
    encode_input(name, input.SerializeAsString(), out, idempotency);
}

// The input isn't parsed, so it is put between the other fields by hand.
void encode_input(std::string_view name, std::string_view input, std::string& out,
                  const Idempotency& idempotency) {
    server::v1::ValueCommand before;
    before.set_name(name.data(), name.size());
    server::v1::ValueCommand after;
    set_idempotency(idempotency, after);
    std::string fields = before.SerializeAsString();
    append_field(server::v1::ValueCommand::kInputFieldNumber, input, fields);
    append_serialized(after, fields);
    append_field(server::v1::Command::kValueFieldNumber, fields, out);
}

void encode_transaction(const server::v1::Transaction& transaction, std::string& out,
                        const Idempotency& idempotency) {
    // A copy of a large transaction would take megabytes, so its envelope is written by hand.
    server::v1::TransactionCommand after;
    set_idempotency(idempotency, after);
    const std::size_t bytes = transaction.ByteSizeLong();
    constexpr int number = server::v1::TransactionCommand::kTransactionFieldNumber;
    const std::size_t all_bytes = append_field_head(number, bytes, nullptr) + after.ByteSizeLong();
    out.reserve(out.size() + all_bytes + command_envelope_bytes);
    append_field_head(server::v1::Command::kTransactionFieldNumber, all_bytes, &out);
    append_field_head(number, bytes, &out);
    append_serialized(transaction, out);
    append_serialized(after, out);
}

void encode_clock(std::optional<std::int64_t> utc_offset_ns, std::string& out,
                  bool is_after_outage) {
    server::v1::Command command;
    server::v1::ClockCommand& clock = *command.mutable_clock();
    if (utc_offset_ns) {
        clock.set_utc_offset_ns(*utc_offset_ns);
        clock.set_cause(is_after_outage ? server::v1::ClockStep::OUTAGE
                                        : server::v1::ClockStep::CHANGE);
    }
    append_serialized(command, out);
}

void encode_forget(Index index, std::string& out) {
    server::v1::Command command;
    command.set_forget(index);
    append_serialized(command, out);
}

void encode_version(Version version, std::string& out) {
    server::v1::Command command;
    command.mutable_version()->set_version(version);
    append_serialized(command, out);
}

void encode_version(Version version, const Limits& limits, const StateSummary& machine,
                    std::string& out) {
    server::v1::Command command;
    server::v1::VersionCommand& message = *command.mutable_version();
    message.set_version(version);
    if (version >= limits_version) {
        encode_limits(limits, *message.mutable_limits());
    }
    if (machine.version() < attributes_version && version >= attributes_version) {
        message.set_known_index(machine.applied_index());
        for (const ClockPeriod& period : machine.write_times().periods()) {
            server::v1::ClockPeriod& added = *message.add_clock_periods();
            added.set_first(period.first);
            added.set_offset_ns(period.offset_ns);
        }
        for (const TokenId id : machine.early_revocations().ids()) {
            message.add_revoked_tokens(id);
        }
    }
    append_serialized(command, out);
}

void encode_create_tokens(std::span<const Token> tokens, std::string& out) {
    server::v1::Command command;
    for (const Token& token : tokens) {
        encode_token(token, *command.mutable_tokens()->add_create());
    }
    append_serialized(command, out);
}

void encode_revoke_token(TokenId id, std::string& out) {
    server::v1::Command command;
    command.mutable_tokens()->set_revoke(id);
    append_serialized(command, out);
}

void encode_operator_token(const Token& token, std::string& out) {
    server::v1::Command command;
    encode_token(token, *command.mutable_tokens()->add_create());
    command.mutable_tokens()->set_by_operator(true);
    append_serialized(command, out);
}

namespace {

bool is_only_identity(std::string_view fields) {
    const std::uint64_t tag = server::v1::Command::kIdentityFieldNumber << 3 | 2;
    if (take_varint(fields) != tag) {
        return false;
    }
    const std::optional<std::uint64_t> size = take_varint(fields);
    return size == fields.size();
}

// Returns the content of the command's first field, and puts its sender into `set`. None if that
// field isn't `number`, or if the command has anything else.
std::optional<std::string_view> take_plain_body(int number, std::string_view command,
                                                PlainSet& set) {
    using server::v1::Command;
    const auto size = take_header(number, true, command);
    if (!size) {
        return std::nullopt;
    }
    const std::string_view body = command.substr(0, *size);
    command.remove_prefix(*size);
    constexpr char sender_tag = Command::kSenderFieldNumber << 3 | 1;  // see append_sender()
    constexpr std::size_t sender_bytes = 1 + sizeof set.sender;
    if (command.size() > sender_bytes && is_only_identity(command.substr(sender_bytes))) {
        set.identity = command;
    }
    if ((command.size() == sender_bytes || !set.identity.empty()) &&
        command.front() == sender_tag) {
        std::ignore = google::protobuf::io::CodedInputStream::ReadLittleEndian64FromArray(
            reinterpret_cast<const std::uint8_t*>(command.data() + 1), &set.sender);
    } else if (!command.empty()) {
        return std::nullopt;
    }
    return body;
}

// These two take the fields of a message that has only a name and a value.
bool take_plain_name(int number, std::string_view& rest, PlainSet& set) {
    const auto size = take_header(number, true, rest);
    set.name = rest.substr(0, size.value_or(0));
    rest.remove_prefix(set.name.size());
    return size.has_value();
}

bool take_plain_value(int number, std::string_view rest, PlainSet& set) {
    const bool is_last = rest.empty() || take_header(number, false, rest);
    set.value = rest;
    return is_last;
}

}  // namespace

std::optional<PlainSet> read_plain_set(std::string_view command) {
    using server::v1::ValueCommand;
    PlainSet set;
    auto rest = take_plain_body(server::v1::Command::kValueFieldNumber, command, set);
    const bool is_plain = rest && take_plain_name(ValueCommand::kNameFieldNumber, *rest, set) &&
                          take_header(ValueCommand::kInputFieldNumber, false, *rest) &&
                          take_header(seed::AtomicValueInput::kSetFieldNumber, false, *rest) &&
                          take_plain_value(seed::SetInput::kValueFieldNumber, *rest, set);
    return is_plain ? std::optional(set) : std::nullopt;
}

std::optional<PlainSet> read_plain_put(std::string_view command) {
    using etcdserverpb::PutRequest;
    PlainSet put;
    auto rest = take_plain_body(server::v1::Command::kEtcdFieldNumber, command, put);
    const bool is_plain =
        rest && take_header(server::v1::EtcdCommand::kTxnFieldNumber, false, *rest) &&
        take_header(etcdserverpb::TxnRequest::kSuccessFieldNumber, false, *rest) &&
        take_header(etcdserverpb::RequestOp::kRequestPutFieldNumber, false, *rest) &&
        take_plain_name(PutRequest::kKeyFieldNumber, *rest, put) &&
        take_plain_value(PutRequest::kValueFieldNumber, *rest, put);
    return is_plain ? std::optional(put) : std::nullopt;
}

void append_comment(std::string_view comment, std::string& command) {
    append_field(server::v1::Command::kCommentFieldNumber, comment, command);
}

void append_sender(TokenId sender, std::string& command) {
    server::v1::Command last;
    last.set_sender(sender);
    append_serialized(last, command);
}

void append_identity(const Token& identity, std::string& command) {
    server::v1::Command last;
    last.mutable_identity()->set_name(identity.name);
    last.mutable_identity()->mutable_matches()->Add(identity.matches.begin(),
                                                    identity.matches.end());
    append_serialized(last, command);
}

void append_administrator(std::string_view token_name, std::string& command) {
    if (!token_name.empty()) {
        append_field(server::v1::Command::kAdministratorFieldNumber, token_name, command);
    }
}

void append_cluster_full(std::string& command) {
    server::v1::Command last;
    last.set_is_cluster_full(true);
    append_serialized(last, command);
}

bool is_etcd_command(std::string_view command) {
    return command.starts_with(static_cast<char>(server::v1::Command::kEtcdFieldNumber << 3 | 2));
}

bool changes_tokens(std::string_view command) {
    // The encoders write this field first, so that the others need not be parsed.
    constexpr char tokens_tag = server::v1::Command::kTokensFieldNumber << 3 | 2;
    constexpr char users_tag = server::v1::Command::kUsersFieldNumber << 3 | 2;
    return command.starts_with(tokens_tag) || command.starts_with(users_tag);
}

bool grows_tokens(std::string_view command) {
    server::v1::Command parsed;
    return changes_tokens(command) &&
           parsed.ParseFromArray(command.data(), static_cast<int>(command.size())) &&
           (parsed.has_users()
                ? grows_users(parsed.users())
                : parsed.tokens().create_size() > 0 || parsed.tokens().update().grants_size() > 0);
}

bool needs_room(std::string_view command) {
    // Enough to compare, delete and read the longest name, but not for much padding.
    constexpr std::size_t plain_bytes_max = 3 * any_name_bytes_max + 1024 + comment_bytes_max;
    server::v1::Command parsed;
    if (command.size() > plain_bytes_max ||
        !parsed.ParseFromArray(command.data(), static_cast<int>(command.size()))) {
        return true;
    }
    if (parsed.has_tokens()) {
        return std::any_of(parsed.tokens().create().begin(), parsed.tokens().create().end(),
                           [](const server::v1::Token& token) {
                               return token.kind() ==
                                      static_cast<std::uint32_t>(Token::Kind::token);
                           });
    }
    if (parsed.has_users()) {
        return grows_users(parsed.users());
    }
    if (parsed.has_store()) {
        return parsed.store().has_create();
    }
    if (parsed.has_etcd()) {
        return parsed.etcd().has_grant_lease() || has_put(parsed.etcd().txn());
    }
    if (parsed.has_transaction()) {
        return std::ranges::any_of(
            parsed.transaction().transaction().operations(), [](const auto& operation) {
                return operation.has_put() || operation.has_move() || operation.has_add();
            });
    }
    const auto input = parsed.value().input().input_case();
    return !parsed.has_clock() && !parsed.has_version() && !parsed.has_forget() &&
           !parsed.has_freeze() && !parsed.has_evict() &&
           input != seed::AtomicValueInput::kDelete && input != seed::AtomicValueInput::kGet;
}

std::optional<std::int64_t> ttl_ns_of(const google::protobuf::Duration& ttl) {
    constexpr std::int64_t seconds_max = ttl_ns_max / nanoseconds_per_second;
    // If a part is negative, the ttl is negative or malformed.
    if (ttl.seconds() < 0 || ttl.seconds() > seconds_max || ttl.nanos() < 0 ||
        ttl.nanos() >= nanoseconds_per_second) {
        return std::nullopt;
    }
    const std::int64_t ttl_ns = ttl.seconds() * nanoseconds_per_second + ttl.nanos();
    if (ttl_ns == 0 || ttl_ns > ttl_ns_max) {
        return std::nullopt;
    }
    return ttl_ns;
}

void set_timestamp(std::int64_t utc_ns, google::protobuf::Timestamp& message) {
    message.set_seconds(utc_ns / nanoseconds_per_second);
    message.set_nanos(static_cast<std::int32_t>(utc_ns % nanoseconds_per_second));
}

bool is_coherent(const Output& output) {
    using Kind = Output::Kind;
    const bool ok = output.status == Status::ok;
    const bool has_value =
        (ok &&
         (output.kind == Kind::get || output.kind == Kind::remove || output.kind == Kind::etcd)) ||
        (output.kind == Kind::transaction && (ok || output.status == Status::conflict));
    const bool has_prev_value = ok && output.kind == Kind::update;
    const bool has_index = (ok && output.kind != Kind::none) || output.status == Status::conflict ||
                           output.status == Status::already_exists;
    const bool is_about_store = output.kind == Kind::none && output.status == Status::conflict;
    const bool is_kept = output.kind != Kind::none && output.kind != Kind::tokens &&
                         output.kind != Kind::etcd && output.status <= Status::already_exists;
    const bool may_have_token = ok && output.kind == Kind::tokens;
    return (output.value.has_value() == has_value || may_have_token) &&
           output.prev_value.has_value() == has_prev_value &&
           ((output.index != 0) == has_index || is_about_store) &&
           (!output.created || (ok && output.kind == Kind::set)) && (!output.replayed || is_kept) &&
           (output.first_applied_index != 0) == output.replayed;
}

void encode_output(const Output& output, server::v1::CommandOutput& message) {
    message.set_status(static_cast<std::uint32_t>(output.status));
    message.set_kind(static_cast<std::uint32_t>(output.kind));
    message.set_created(output.created);
    message.set_index(output.index);
    message.set_replayed(output.replayed);
    message.set_first_applied_index(output.first_applied_index);
    if (output.value) {
        encode_value(*output.value, *message.mutable_value());
    }
    if (output.prev_value) {
        encode_value(*output.prev_value, *message.mutable_prev_value());
    }
}

std::optional<Output> decode_output(const server::v1::CommandOutput& message) {
    if (message.status() > static_cast<std::uint32_t>(Status::suspended) ||
        message.kind() > static_cast<std::uint32_t>(Output::Kind::etcd)) {
        return std::nullopt;
    }
    Output output{.status = static_cast<Status>(message.status()),
                  .kind = static_cast<Output::Kind>(message.kind()),
                  .created = message.created(),
                  .index = message.index(),
                  .replayed = message.replayed(),
                  .first_applied_index = message.first_applied_index()};
    if (message.has_value()) {
        output.value = decode_value(message.value());
    }
    if (message.has_prev_value()) {
        output.prev_value = decode_value(message.prev_value());
    }
    const bool values_decoded = output.value.has_value() == message.has_value() &&
                                output.prev_value.has_value() == message.has_prev_value();
    if (!values_decoded || !is_coherent(output)) {
        return std::nullopt;
    }
    return output;
}

bool encode_value_output(const Output& output, seed::AtomicValueOutput& message) {
    if (output.status != Status::ok) {
        return false;
    }
    switch (output.kind) {
        case Output::Kind::none:
        case Output::Kind::tokens:
        case Output::Kind::transaction:
        case Output::Kind::etcd:
            return false;
        case Output::Kind::get:
            encode_seed_value(*output.value, *message.mutable_get()->mutable_value());
            return true;
        case Output::Kind::set:
            message.mutable_set()->set_index(output.index);
            return true;
        case Output::Kind::update:
            message.mutable_update()->set_index(output.index);
            encode_seed_value(*output.prev_value, *message.mutable_update()->mutable_prev_value());
            return true;
        case Output::Kind::remove:
            encode_seed_value(*output.value, *message.mutable_delete_()->mutable_value());
            return true;
    }
    return false;
}

}  // namespace cairn::fsm
