// The operation that adds to a counter. A missing value counts as 0. parts.h describes its
// functions.
#pragma once

#include <string>

#include "fsm/counter.h"
#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct Add {
    using Message = OperationMessage::Add;
    static constexpr int field_number = OperationMessage::kAddFieldNumber;
    static constexpr Effect effect = Effect::computes;
    static constexpr std::array audit_names = {"add"};

    const Message& message;

    std::string_view fault(Position /*position*/) const {
        if (const std::string_view in_name = name_fault(message); !in_name.empty()) {
            return in_name;
        }
        if (message.has_ttl() && !ttl_ns_of(message.ttl())) {
            return ttl_fault;
        }
        return message.has_min() && message.has_max() && message.min() > message.max()
                   ? R"("min" is larger than "max")"
                   : "";
    }

    static Version version_needed() { return counters_version; }

    std::array<Step, 1> steps(Version /*version*/) const {
        return {Step{.action = Action::put,
                     .name = any_name(message),
                     .condition = message.has_prev_index()
                                      ? Condition::existing(message.prev_index())
                                      : Condition(),
                     .ttl_ns = ttl_ns_of(message.ttl()).value_or(0)}};
    }

    std::size_t work_out(const StateMachine& machine, Step& put, Write& /*write*/) const {
        const std::optional<Value> found = machine.get(put.name);
        const std::optional<std::int64_t> count = found ? parse_counter(*found->bytes) : 0;
        std::int64_t sum = 0;
        if (!count) {
            put.failure = Write::Reason::not_a_counter;
        } else if (__builtin_add_overflow(*count, message.by(), &sum)) {
            put.failure = Write::Reason::counter_overflow;
        } else if ((message.has_min() && sum < message.min()) ||
                   (message.has_max() && sum > message.max())) {
            put.failure = Write::Reason::out_of_range;
        }
        put.keeps_expiry = found.has_value();
        put.marks.is_lock = found ? std::nullopt : std::optional(false);
        put.shared_value = Bytes(std::to_string(sum));
        put.value = *put.shared_value;
        return 0;
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        result.mutable_add()->set_value(*parse_counter(applied.step.value));
        result.mutable_add()->set_index(applied.machine.applied_index());
    }

    static Footprint footprint(std::string_view serialized) {
        return {.name = serialized_name<Message>(serialized)};
    }
};

}  // namespace cairn::fsm::operations
