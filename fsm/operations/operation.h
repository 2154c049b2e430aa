// The list of the operations that a transaction can have. A kind that is in transaction.proto but
// not here, or that lacks a part, doesn't compile. Internal to the state machine; for any thread.
#pragma once

#include <type_traits>
#include <variant>

#include "fsm/operations/add.h"
#include "fsm/operations/check.h"
#include "fsm/operations/delete.h"
#include "fsm/operations/delete_prefix.h"
#include "fsm/operations/get.h"
#include "fsm/operations/move.h"
#include "fsm/operations/put.h"
#include "fsm/operations/touch.h"

namespace cairn::fsm::operations {

// An empty message, or one of a later release.
struct Unknown {
    static constexpr int field_number = 0;
    static constexpr Effect effect = Effect::changes;
    static constexpr std::array audit_names = {"none"};

    static std::string_view fault(Position /*position*/) {
        return "it must be put, delete, move, add, check or get";
    }
    static Version version_needed() { return transactions_version; }
    // This step needs the most rights: those to write every name.
    static std::array<Step, 1> steps(Version /*version*/) { return {Step{Action::put}}; }
    static void encode_result(const AppliedStep& /*applied*/, ResultMessage& /*result*/) {}
    static Footprint footprint(std::string_view /*serialized*/) { return {}; }
};

template <IsOperation... Kinds>
struct KindList {
    using Variant = std::variant<Kinds...>;

    static Footprint footprint_of(const Field& operation) {
        Footprint footprint;
        const auto read_as = [&]<class Kind>(std::type_identity<Kind> /*kind*/) {
            if (operation.number == Kind::field_number) {
                footprint = Kind::footprint(operation.bytes);
                footprint.needs_room = Kind::effect >= Effect::stores;
            }
        };
        (read_as(std::type_identity<Kinds>()), ...);
        return footprint;
    }
};

using AllKinds = KindList<Unknown, Put, Delete, Check, Get, Touch, DeletePrefix, Move, Add>;
using Operation = AllKinds::Variant;

// Returns a view of the message.
inline Operation operation_of(const OperationMessage& message) {
    switch (message.operation_case()) {
        case OperationMessage::kPut:
            return Put{message.put()};
        case OperationMessage::kDelete:
            return Delete{message.delete_()};
        case OperationMessage::kCheck:
            return Check{message.check()};
        case OperationMessage::kGet:
            return Get{message.get()};
        case OperationMessage::kTouch:
            return Touch{message.touch()};
        case OperationMessage::kDeletePrefix:
            return DeletePrefix{message.delete_prefix()};
        case OperationMessage::kMove:
            return Move{message.move()};
        case OperationMessage::kAdd:
            return Add{message.add()};
        case OperationMessage::OPERATION_NOT_SET:
            break;
    }
    return Unknown{};
}

// `serialized` is a TransactionOperation, or any other bytes.
inline Footprint footprint_of(std::string_view serialized) {
    return AllKinds::footprint_of(first_field(serialized));
}

}  // namespace cairn::fsm::operations
