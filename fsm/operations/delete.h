// The operation that deletes a value, if there is one. parts.h describes its functions.
#pragma once

#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct Delete {
    using Message = OperationMessage::Delete;
    static constexpr int field_number = OperationMessage::kDeleteFieldNumber;
    static constexpr Effect effect = Effect::changes;
    static constexpr std::array audit_names = {"delete"};

    const Message& message;

    std::string_view fault(Position /*position*/) const { return name_fault(message); }

    Version version_needed() const { return version_for_name(message); }

    std::array<Step, 1> steps(Version /*version*/) const {
        const Index index = message.prev_index();
        return {Step{Action::remove, any_name(message),
                     index == 0 ? Condition() : Condition::exactly(index)}};
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        result.mutable_delete_()->set_deleted(applied.result.found ? 1 : 0);
    }

    static Footprint footprint(std::string_view serialized) {
        return {.name = serialized_name<Message>(serialized), .deletes = true};
    }
};

}  // namespace cairn::fsm::operations
