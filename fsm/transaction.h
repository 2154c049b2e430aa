// Transactions: several operations that apply at the same index, or not at all. Checks and decodes
// their messages, and makes their outputs. Plain functions, for any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/quota_use.h"
#include "fsm/text.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

constexpr int transaction_operations_max = 10'000;     // for clients
constexpr int small_transaction_operations_max = 128;  // before large_transactions_version
// The node's own plans have a check beside each change.
constexpr int planned_operations_max = 2 * transaction_operations_max;

// The messages of transactions and streams have two fields for each name: a string, and bytes for a
// name that isn't UTF-8. These functions use the right one.
template <class Message>
const std::string& any_name(const Message& message) {
    return message.name_bytes().empty() ? message.name() : message.name_bytes();
}
template <class Message>
const std::string& any_lease(const Message& message) {
    return message.lease_bytes().empty() ? message.lease() : message.lease_bytes();
}
template <class Message>
const std::string& any_prev_lease(const Message& message) {
    return message.prev_lease_bytes().empty() ? message.prev_lease() : message.prev_lease_bytes();
}
template <class Message>
const std::string& any_prefix(const Message& message) {
    return message.prefix_bytes().empty() ? message.prefix() : message.prefix_bytes();
}
template <class Message>
void set_any_name(std::string_view name, Message& message) {
    *(is_valid_utf8(name) ? message.mutable_name() : message.mutable_name_bytes()) = name;
}
template <class Message>
void set_any_lease(std::string_view lease, Message& message) {
    if (!lease.empty()) {
        *(is_valid_utf8(lease) ? message.mutable_lease() : message.mutable_lease_bytes()) = lease;
    }
}
template <class Message>
void set_any_prev_lease(std::string_view lease, Message& message) {
    if (!lease.empty()) {
        *(is_valid_utf8(lease) ? message.mutable_prev_lease()
                               : message.mutable_prev_lease_bytes()) = lease;
    }
}
template <class Message>
void set_any_prefix(std::string_view prefix, Message& message) {
    *(is_valid_utf8(prefix) ? message.mutable_prefix() : message.mutable_prefix_bytes()) = prefix;
}

inline const std::string& any_from(const server::v1::TransactionOperation::Move& move) {
    return move.from_bytes().empty() ? move.from() : move.from_bytes();
}
inline const std::string& any_to(const server::v1::TransactionOperation::Move& move) {
    return move.to_bytes().empty() ? move.to() : move.to_bytes();
}

// A type that this program doesn't know counts as none.
inline ValueType value_type_of(server::v1::ValueType type) {
    return server::v1::ValueType_IsValid(type) ? static_cast<ValueType>(type) : ValueType::unknown;
}
// `Message` is a put or a ValueCommand.
template <class Message>
WantedMarks wanted_marks_of(const Message& message) {
    return {message.has_lock() ? std::optional(message.lock()) : std::nullopt,
            value_type_of(message.type())};
}
template <class Message>
void set_wanted_marks(WantedMarks marks, Message& message) {
    marks.is_lock ? message.set_lock(*marks.is_lock) : message.clear_lock();
    message.set_type(static_cast<server::v1::ValueType>(marks.type));
}

// The name or prefix of an operation, or the target of a move; empty if it has none.
std::string_view operation_name(const server::v1::TransactionOperation& operation);

// Why no state allows this transaction; empty: one may.
std::string transaction_fault(const server::v1::Transaction& transaction,
                              int operations_max = transaction_operations_max);

// The first cluster version that has all it uses.
Version version_needed(const server::v1::Transaction& transaction);

// Whether it has a move or an add. A put with `moved_from` is neither.
bool has_computed_puts(const server::v1::Transaction& transaction);

// Whether it ends with the check of a folder, which can't stand anywhere else.
bool checks_folder(const server::v1::Transaction& transaction);

// Whether it has only gets and checks: see read_transaction().
bool only_reads(const server::v1::Transaction& transaction);

// The rights that it needs. Views of the transaction.
std::vector<NameUse> uses_of(const server::v1::Transaction& transaction,
                             Version version = latest_version);

// None if the command is invalid in this cluster version.
std::optional<Write> decode_transaction(const server::v1::TransactionCommand& command,
                                        Version version);

// Gives moves and adds the contents that they have in this state. Call it right before the write
// runs.
void work_out_contents(const StateMachine& machine, Write& write);

// Output::value has the bytes of a TransactionOutput. Status::conflict: an operation failed.
Output transaction_output(const Write& write, const Write::Outcome& outcome,
                          const StateMachine& machine);

// The answer to a transaction that only reads. The values are shared with the state, so that many
// large answers cost neither memory nor time on its thread.
struct Reading {
    Output output;                      // as from transaction_output(), but its values are empty
    std::vector<Bytes> values = {};     // for each result, or null
    std::vector<QuotaUse> quotas = {};  // only from try_transaction()
};

// Answers a command that is a transaction of gets and checks from the current state, without an
// entry. Its idempotency key is ignored. An entry has been applied.
Reading read_transaction(const StateMachine& machine, std::string_view command);

// Returns only the status that the sender's rights give a transaction in this state, and what it
// would take of each quota. Its conditions aren't checked. It may be empty, and must have no move,
// no add and no put that keeps an expiry.
Reading try_transaction(const StateMachine& machine, std::string_view command);

}  // namespace cairn::fsm
