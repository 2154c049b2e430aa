// The operation that requires a value's index, or in a plan that a folder is unchanged. parts.h
// describes its functions.
#pragma once

#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct Check {
    using Message = OperationMessage::Check;
    static constexpr int field_number = OperationMessage::kCheckFieldNumber;
    static constexpr Effect effect = Effect::reads;
    static constexpr std::array audit_names = {"check"};

    const Message& message;

    std::string_view fault(Position position) const {
        return message.has_permanent_count() && !position.ends_plan
                   ? "only the node's own plans can check a folder"
                   : name_fault(message);
    }

    Version version_needed() const {
        return message.has_permanent_count() ? moves_version : version_for_name(message);
    }

    std::array<Step, 1> steps(Version /*version*/) const {
        return {Step{.action = Action::check,
                     .name = any_name(message),
                     .condition = Condition::exactly(message.index()),
                     .permanent_count = message.has_permanent_count()
                                            ? std::optional(message.permanent_count())
                                            : std::nullopt}};
    }

    static void encode_result(const AppliedStep& /*applied*/, ResultMessage& result) {
        result.mutable_check();
    }

    static Footprint footprint(std::string_view serialized) {
        return {
            .name = serialized_name<Message>(serialized),
            .is_prefix = find_field(serialized, Message::kPermanentCountFieldNumber).number != 0};
    }
};

}  // namespace cairn::fsm::operations
