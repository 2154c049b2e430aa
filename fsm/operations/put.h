// The operation that sets a value. parts.h describes its functions.
#pragma once

#include "fsm/operations/parts.h"

namespace cairn::fsm::operations {

struct Put {
    using Message = OperationMessage::Put;
    static constexpr int field_number = OperationMessage::kPutFieldNumber;
    static constexpr Effect effect = Effect::stores;
    static constexpr std::array audit_names = {"put"};

    const Message& message;

    std::string_view fault(Position /*position*/) const {
        const std::string& lease = any_lease(message);
        if (const std::string_view in_name = name_fault(message); !in_name.empty()) {
            return in_name;
        }
        if (message.value().size() > value_bytes_max) {
            return "the value is too large";
        }
        if (message.has_ttl() && !ttl_ns_of(message.ttl())) {
            return ttl_fault;
        }
        if (message.create() && message.has_prev_index()) {
            return R"(use only one of "create" and "prev_index")";
        }
        if (message.keep_expiry() && (message.has_ttl() || !lease.empty())) {
            return R"("keep_expiry" can't be used with "ttl" or "lease")";
        }
        if (message.keep_expiry() && message.create()) {
            return R"("keep_expiry" needs an existing value, so it can't be used to create one)";
        }
        if (!message.lease().empty() && !message.lease_bytes().empty()) {
            return "it has the lease both as text and as bytes; send only one of them";
        }
        if (!lease.empty() && (!is_storable_name(lease) || lease == any_name(message))) {
            return R"("lease" must be the name of another value)";
        }
        if (message.has_expire() && (!message.has_ttl() || expire_ns() == 0)) {
            return R"("expire" must be a time after 1970, beside a "ttl")";
        }
        return server::v1::ValueType_IsValid(message.type()) ? "" : "the type is unknown";
    }

    Version version_needed() const {
        return std::max({version_for_name(message), message.keep_expiry() ? attributes_version : 0,
                         message.lease_bytes().empty() ? 0 : etcd_version,
                         message.lease().empty() ? 0 : version_of_name(message.lease())});
    }

    std::array<Step, 1> steps(Version version) const {
        const bool must_exist = message.has_prev_index() || message.keep_expiry();
        const bool knows_moves = version >= moves_version;
        return {Step{.action = Action::put,
                     .name = any_name(message),
                     .condition = message.create() ? Condition::exactly(0)
                                  : must_exist     ? Condition::existing(message.prev_index())
                                                   : Condition(),
                     .ttl_ns = ttl_ns_of(message.ttl()).value_or(0),
                     .value = message.value(),
                     .lease = any_lease(message),
                     .keeps_expiry = message.keep_expiry(),
                     .copies_previous = message.has_prev_index(),
                     .marks = wanted_marks_of(message),
                     .expire_ns = knows_moves ? expire_ns() : 0,
                     .move = {.from = knows_moves ? std::string_view(message.moved_from()) : ""}}};
    }

    static void encode_result(const AppliedStep& applied, ResultMessage& result) {
        const std::optional<Value>& found = applied.result.found;
        ResultMessage::Put& put = *result.mutable_put();
        put.set_index(applied.machine.applied_index());
        put.set_created(!found);
        if (found && applied.step.copies_previous) {
            encode_value(*found, *put.mutable_prev_value());
            if (applied.machine.version() >= attributes_version) {
                set_any_prev_lease(found->lease.or_empty(), put);
            }
        }
    }

    static Footprint footprint(std::string_view serialized) {
        Footprint footprint{.value_bytes = serialized.size()};
        for (Field field = take_field(serialized); field.number != 0;
             field = take_field(serialized)) {
            if (field.number == Message::kNameFieldNumber ||
                field.number == Message::kNameBytesFieldNumber) {
                footprint.name = field.bytes;
            } else if (field.number == Message::kPrevIndexFieldNumber) {
                footprint.returns = Footprint::Returns::previous_value;
            } else if (field.number == Message::kCreateFieldNumber) {
                footprint.only_creates = field.varint != 0;
            }
        }
        return footprint;
    }

    // Returns 0 unless the time is after 1970 and fits.
    std::int64_t expire_ns() const {
        constexpr std::int64_t ns_per_s = 1'000'000'000;
        const google::protobuf::Timestamp& time = message.expire();
        const bool is_valid = time.seconds() > 0 && time.seconds() < INT64_MAX / ns_per_s &&
                              time.nanos() >= 0 && time.nanos() < ns_per_s;
        return is_valid ? time.seconds() * ns_per_s + time.nanos() : 0;
    }
};

}  // namespace cairn::fsm::operations
