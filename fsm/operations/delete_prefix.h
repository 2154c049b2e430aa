// The operation that deletes all values with a prefix. parts.h describes its functions.
#pragma once

#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct DeletePrefix {
    using Message = OperationMessage::DeletePrefix;
    static constexpr int field_number = OperationMessage::kDeletePrefixFieldNumber;
    static constexpr Effect effect = Effect::changes;
    static constexpr std::array audit_names = {"delete_prefix"};

    const Message& message;

    std::string_view fault(Position position) const {
        if (!message.prefix().empty() && !message.prefix_bytes().empty()) {
            return two_names_fault;
        }
        if (!is_storable_name(any_prefix(message))) {
            return "the prefix must have 1 to 4096 bytes";
        }
        return position.is_alone ? "" : not_alone_fault;
    }

    Version version_needed() const {
        return message.prefix_bytes().empty()
                   ? std::max(transactions_version, version_of_prefix(message.prefix()))
                   : etcd_version;
    }

    std::array<Step, 1> steps(Version /*version*/) const {
        return {Step{Action::remove_prefix, any_prefix(message)}};
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        result.mutable_delete_()->set_deleted(applied.result.deleted);
    }

    static Footprint footprint(std::string_view serialized) {
        return {.name = serialized_name(serialized, Message::kPrefixFieldNumber,
                                        Message::kPrefixBytesFieldNumber),
                .is_prefix = true,
                .deletes = true,
                .weight = range_weight_max};
    }
};

}  // namespace cairn::fsm::operations
