// The operation that sets only the expiry of a value. parts.h describes its functions.
#pragma once

#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct Touch {
    using Message = OperationMessage::Touch;
    static constexpr int field_number = OperationMessage::kTouchFieldNumber;
    static constexpr Effect effect = Effect::changes;
    static constexpr std::array audit_names = {"touch"};

    const Message& message;

    std::string_view fault(Position position) const {
        if (const std::string_view in_name = name_fault(message); !in_name.empty()) {
            return in_name;
        }
        if (!ttl_ns_of(message.ttl())) {
            return ttl_fault;
        }
        return position.is_alone ? "" : not_alone_fault;
    }

    Version version_needed() const { return version_for_name(message); }

    std::array<Step, 1> steps(Version /*version*/) const {
        return {Step{Action::touch, any_name(message), Condition::existing(message.prev_index()),
                     ttl_ns_of(message.ttl()).value_or(0)}};
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        result.mutable_put()->set_index(applied.result.found->index);
    }

    static Footprint footprint(std::string_view serialized) {
        return {.name = serialized_name<Message>(serialized)};
    }
};

}  // namespace cairn::fsm::operations
