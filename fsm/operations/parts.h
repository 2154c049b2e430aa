// The parts that an operation of a transaction consists of, and helpers for writing them.
// operation.h lists the operations. Internal to the state machine; for any thread.
#pragma once

#include <algorithm>
#include <array>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "fsm/transaction.h"
#include "fsm/wire_format.h"

namespace cairn::fsm::operations {

using OperationMessage = server::v1::TransactionOperation;
using ResultMessage = server::v1::TransactionResult;
using Action = Write::Action;
using Condition = Write::Condition;
using Step = Write::Step;

enum class Effect : std::uint8_t {
    reads,     // it can be answered without the log
    changes,   // it adds no data, so a full disk accepts it
    stores,    // the command has its content
    computes,  // it stores a content that work_out() takes from the state
};

// Where an operation stands in its transaction.
struct Position {
    bool is_alone = false;
    bool ends_plan = false;  // it is the last one of a plan that the node has made
};

// The first step of an operation, after the write has succeeded.
struct AppliedStep {
    const Step& step;
    const Write::Result& result;
    const StateMachine& machine;
};

// What an operation costs. Only scheduling depends on it, and no outcome does.
struct Footprint {
    enum class Returns : std::uint8_t { nothing, previous_value, value };

    std::string_view name = {};
    std::string_view second_name = {};
    bool is_prefix = false;     // it looks at all values under `name`
    bool deletes = false;       // so the values that are tied to its names end too
    bool only_creates = false;  // it can wait until its name is free
    Returns returns = Returns::nothing;
    std::size_t weight = 1;       // it counts as this many operations in the leader's limits
    std::size_t value_bytes = 0;  // of the content in the command, at most
    bool needs_room = false;      // footprint_of() sets this from the effect
};

// A prefix or a range counts as at most this many operations.
inline constexpr std::size_t range_weight_max = 128;

// A kind of operation is a view of its message. The rights that it needs and the names that it
// writes follow from its steps.
template <class Kind>
concept IsOperation =
    requires(const Kind operation, Position position, Version version, std::string_view serialized,
             AppliedStep applied, ResultMessage& result) {
        // Its field in TransactionOperation.
        { Kind::field_number } -> std::convertible_to<int>;
        { Kind::effect } -> std::convertible_to<Effect>;
        // Why no state allows it, for the client. Empty: some state may allow it.
        { operation.fault(position) } -> std::same_as<std::string_view>;
        { operation.version_needed() } -> std::same_as<Version>;
        // What the write engine does for it. This must also accept an operation with a fault.
        // The audit log has a name for each step.
        { operation.steps(version) } -> std::same_as<std::array<Step, Kind::audit_names.size()>>;
        Kind::encode_result(applied, result);
        // It reads the message without parsing it, because the Raft thread must not copy large
        // values.
        { Kind::footprint(serialized) } -> std::same_as<Footprint>;
    } &&
    (Kind::effect != Effect::computes ||
     requires(const Kind operation, const StateMachine& machine, Step& first, Write& write) {
         // Completes its first step. Returns how many bytes it has taken from the state.
         { operation.work_out(machine, first, write) } -> std::same_as<std::size_t>;
     });

inline constexpr std::string_view two_names_fault =
    "it has the name both as text and as bytes; send only one of them";
inline constexpr std::string_view ttl_fault = "the ttl must be positive and at most 100 years";
inline constexpr std::string_view not_alone_fault = "it must be the only one";

// The following helpers are for a message with the fields `name` and `name_bytes`.

template <class Message>
std::string_view name_fault(const Message& message) {
    if (!message.name().empty() && !message.name_bytes().empty()) {
        return two_names_fault;
    }
    return is_storable_name(any_name(message)) ? "" : "the name must have 1 to 4096 bytes";
}

template <class Message>
Version version_for_name(const Message& message) {
    return message.name_bytes().empty()
               ? std::max(transactions_version, version_of_name(message.name()))
               : etcd_version;
}

// Returns whichever of the two fields of a name is set.
inline std::string_view serialized_name(std::string_view serialized, int text_field,
                                        int bytes_field) {
    const Field text = find_field(serialized, text_field);
    return text.number != 0 ? text.bytes : find_field(serialized, bytes_field).bytes;
}

template <class Message>
std::string_view serialized_name(std::string_view serialized) {
    return serialized_name(serialized, Message::kNameFieldNumber, Message::kNameBytesFieldNumber);
}

inline void encode_value(const Value& value, atomix::multiraft::atomic::value::v1::Value& message) {
    message.set_value(value.bytes.data(), value.bytes.size());
    message.set_index(value.index);
}

}  // namespace cairn::fsm::operations
