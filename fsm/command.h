// Encodes commands and outputs: for the log, for other nodes and for the AtomicValue protocol.
// Plain functions, for any thread.
//
// The encode_* functions for commands append a serialized cairn.server.v1.Command to `out`. They
// don't check names and TTLs: apply() refuses invalid ones. decode_output() checks everything.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "fsm/access/tokens.h"
#include "fsm/limits.h"
#include "fsm/types.h"

namespace google::protobuf {
class Duration;
class Timestamp;
}  // namespace google::protobuf
namespace atomix::multiraft::atomic::value::v1 {
class AtomicValueOutput;
}
namespace cairn::server::v1 {
class CommandOutput;
class Transaction;
}  // namespace cairn::server::v1

namespace cairn::fsm {

class StateMachine;
class StateSummary;

// Capacity for the header of a command's body and for its sender, so that adding them doesn't move
// a large command.
constexpr std::size_t command_envelope_bytes = 32;

// The key under which the outcome is kept, and a hash of the request that detects another one with
// the same key. Without a key, nothing is kept.
struct Idempotency {
    std::string_view key;
    std::uint64_t fingerprint = 0;
};

// Returns the replay or the mismatch that a command with this key would get now. Returns nullopt if
// it would be carried out.
std::optional<Output> find_outcome(const StateMachine& machine, const Idempotency& idempotency,
                                   TokenId sender);

// Without a ttl the value becomes permanent.
void encode_set(std::string_view name, std::string_view value, std::optional<std::int64_t> ttl_ns,
                bool create_only, std::string& out, const Idempotency& idempotency = {},
                WantedMarks marks = {});
// prev_index 0: any value, but there must be one.
void encode_update(std::string_view name, std::string_view value,
                   std::optional<std::int64_t> ttl_ns, Index prev_index, std::string& out,
                   const Idempotency& idempotency = {}, WantedMarks marks = {});
void encode_delete(std::string_view name, Index prev_index, std::string& out,
                   const Idempotency& idempotency = {});
// `input` is a serialized AtomicValueInput; it isn't checked.
void encode_input(std::string_view name, std::string_view input, std::string& out,
                  const Idempotency& idempotency = {});
void encode_transaction(const server::v1::Transaction& transaction, std::string& out,
                        const Idempotency& idempotency = {});
// False for reads, deletes, renewals, clock commands, revoked tokens and sign-ins of normal size,
// which are accepted even if the disk is nearly full.
bool needs_room(std::string_view command);

// Whether it has an EtcdCommand, as protobuf writes it.
bool is_etcd_command(std::string_view command);

// Whether it creates or revokes access tokens, or changes users or roles.
bool changes_tokens(std::string_view command);
// Whether it is such a command, and makes the table take more memory.
bool grows_tokens(std::string_view command);

// `is_after_outage` counts only with an offset; see ClockStep in history.proto.
void encode_clock(std::optional<std::int64_t> utc_offset_ns, std::string& out,
                  bool is_after_outage = false);
// For administrators; see StateMachine::forgotten_index(). The entry `index` has been applied.
void encode_forget(Index index, std::string& out);
void encode_version(Version version, std::string& out);
// With what version 7 adds to the state from the knowledge of this node, the leader, and from
// version 8 on with the limits. `version` may be the current one.
void encode_version(Version version, const Limits& limits, const StateSummary& machine,
                    std::string& out);

// Creates all of these tokens or none. Their deadline_ns is the time to live, 0: permanent. A login
// or session gets the name and the rights of its parent: the sender, or a login before it in
// `tokens`.
void encode_create_tokens(std::span<const Token> tokens, std::string& out);
void encode_revoke_token(TokenId id, std::string& out);
// For a node's --admin-token-file: needs no sender. Changes nothing if there is such a token with
// all rights, and replaces one without. Status::forbidden if it was revoked.
void encode_operator_token(const Token& token, std::string& out);

// A set without ttl, condition and idempotency key. Views of the command.
struct PlainSet {
    std::string_view name;
    std::string_view value;
    TokenId sender = 0;
    std::string_view identity = {};  // with one: a Command of only the sender and that identity
};
// Reads a command without protobuf if it is one, written as encode_set() does.
std::optional<PlainSet> read_plain_set(std::string_view command);
// The same for an etcd transaction that is a single put with only a key and a value.
std::optional<PlainSet> read_plain_put(std::string_view command);

// Adds a comment to a complete command that writes values. It needs comments_version.
void append_comment(std::string_view comment, std::string& command);
// Adds to a complete command which token sent it. The state machine decides whether it may.
void append_sender(TokenId sender, std::string& command);
// Beside the sender, for a token of TokenTable::identity_of().
void append_identity(const Token& identity, std::string& command);
// Instead of a sender, for a cluster administrator's command in another store than the default one.
void append_administrator(std::string_view token_name, std::string& command);
// Adds that the command may not grow the data, whatever the store's own limit allows.
void append_cluster_full(std::string& command);

// None when the duration is malformed, not positive or longer than ttl_ns_max.
std::optional<std::int64_t> ttl_ns_of(const google::protobuf::Duration& ttl);

// `utc_ns` is positive.
void set_timestamp(std::int64_t utc_ns, google::protobuf::Timestamp& message);

// Whether apply() could have returned this output.
bool is_coherent(const Output& output);

// For other nodes. `message` must be empty.
void encode_output(const Output& output, server::v1::CommandOutput& message);
// None if it isn't coherent.
std::optional<Output> decode_output(const server::v1::CommandOutput& message);

// The output in the AtomicValue protocol. False, and nothing is written, if the protocol has none:
// for a status other than ok and for commands without a value.
bool encode_value_output(const Output& output,
                         ::atomix::multiraft::atomic::value::v1::AtomicValueOutput& message);

}  // namespace cairn::fsm
