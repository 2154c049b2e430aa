// The operation that gives a value another name. The value keeps its expiry, its lease and its
// marks. parts.h describes its functions.
#pragma once

#include <utility>

#include "fsm/operations/parts.h"
#include "fsm/operations/put.h"

namespace cairn::fsm::operations {

struct Move {
    using Message = OperationMessage::Move;
    static constexpr int field_number = OperationMessage::kMoveFieldNumber;
    static constexpr Effect effect = Effect::computes;
    static constexpr std::array audit_names = {"move", "delete"};

    const Message& message;

    std::string_view fault(Position /*position*/) const {
        if ((!message.from().empty() && !message.from_bytes().empty()) ||
            (!message.to().empty() && !message.to_bytes().empty())) {
            return "it has a name both as text and as bytes; send only one of them";
        }
        if (!is_storable_name(any_from(message)) || !is_storable_name(any_to(message))) {
            return R"("from" and "to" must have 1 to 4096 bytes)";
        }
        return any_from(message) == any_to(message) ? R"("from" and "to" must differ)" : "";
    }

    static Version version_needed() { return moves_version; }

    std::array<Step, 2> steps(Version /*version*/) const {
        return {
            Step{.action = Action::put,
                 .name = any_to(message),
                 .condition = message.has_prev_index() ? Condition::existing(message.prev_index())
                                                       : Condition::exactly(0),
                 .move = {.from = any_from(message)}},
            Step{.action = Action::remove,
                 .name = any_from(message),
                 .condition = Condition::existing(0),
                 .spares_lease = true}};
    }

    // Without a source, the second step fails.
    std::size_t work_out(const StateMachine& machine, Step& put, Write& write) const {
        std::optional<Value> source = machine.get(any_from(message));
        if (!source) {
            return 0;
        }
        put.marks = {source->is_lock(), source->marks.type()};
        put.ttl_ns = source->deadline_ns == 0 ? 0 : source->deadline_ns - machine.time_ns();
        put.shared_value = std::move(source->bytes);
        put.value = *put.shared_value;
        put.lease = write.moved_leases.emplace_back(std::move(source->lease)).or_empty();
        return put.value.size();
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        Put::encode_result(applied, result);
    }

    static Footprint footprint(std::string_view serialized) {
        return {.name = serialized_name(serialized, Message::kToFieldNumber,
                                        Message::kToBytesFieldNumber),
                .second_name = serialized_name(serialized, Message::kFromFieldNumber,
                                               Message::kFromBytesFieldNumber),
                .weight = 2};
    }
};

}  // namespace cairn::fsm::operations
