// The operation that returns a value, as the operations before it have left it. parts.h describes
// its functions.
#pragma once

#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct Get {
    using Message = OperationMessage::Get;
    static constexpr int field_number = OperationMessage::kGetFieldNumber;
    static constexpr Effect effect = Effect::reads;
    static constexpr std::array audit_names = {"get"};

    const Message& message;

    std::string_view fault(Position /*position*/) const { return name_fault(message); }

    Version version_needed() const { return version_for_name(message); }

    std::array<Step, 1> steps(Version /*version*/) const {
        return {Step{Action::get, any_name(message)}};
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        const std::optional<Value>& found = applied.result.found;
        const StateMachine& machine = applied.machine;
        ResultMessage::Get& get = *result.mutable_get();
        if (!found) {
            return;
        }
        encode_value(*found, *get.mutable_value());
        if (machine.version() >= attributes_version) {
            set_any_lease(found->lease.or_empty(), get);
            if (found->deadline_ns != 0) {
                set_timestamp(utc_of(found->deadline_ns, machine.utc_offset_ns()),
                              *get.mutable_expire());
            }
        }
        if (machine.version() >= marks_version) {
            get.set_lock(found->is_lock());
            get.set_type(static_cast<server::v1::ValueType>(found->marks.type()));
        }
    }

    static Footprint footprint(std::string_view serialized) {
        return {.name = serialized_name<Message>(serialized), .returns = Footprint::Returns::value};
    }
};

}  // namespace cairn::fsm::operations
