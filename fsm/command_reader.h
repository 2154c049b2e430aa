// Finds the parts of a serialized command without parsing it, because the Raft thread must not copy
// large values. It reads commands as fsm/command.h encodes them. Internal to the state machine.
//
// Pure functions for any thread. Any bytes may come in; the results are views of them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <tuple>
#include <utility>

#include <google/protobuf/io/coded_stream.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/operations/operation.h"
#include "fsm/wire_format.h"

namespace cairn::fsm {

using ValueInput = ::atomix::multiraft::atomic::value::v1::AtomicValueInput;

// Returns 0 unless the field is a fixed64.
inline std::uint64_t fixed64_of(const Field& field) {
    std::uint64_t number = 0;
    if (field.bytes.size() == sizeof number) {
        std::ignore = google::protobuf::io::CodedInputStream::ReadLittleEndian64FromArray(
            reinterpret_cast<const std::uint8_t*>(field.bytes.data()), &number);
    }
    return number;
}

struct Envelope {
    Field body;  // the field of Command that says what to do
    TokenId sender = 0;
    std::size_t comment_bytes = 0;
};

inline Envelope envelope_of(std::string_view command) {
    using server::v1::Command;
    Envelope envelope;
    while (!command.empty()) {
        const Field field = take_field(command);
        switch (field.number) {
            case 0:  // the rest is malformed
                return {};
            case Command::kSenderFieldNumber:
                envelope.sender = fixed64_of(field);
                break;
            case Command::kCommentFieldNumber:
                envelope.comment_bytes = field.bytes.size();
                break;
            case Command::kAdministratorFieldNumber:
            case Command::kIsClusterFullFieldNumber:
            case Command::kIdentityFieldNumber:
                break;
            default:
                envelope.body = field;
        }
    }
    return envelope;
}

// A ValueCommand begins with its name, and a request of the etcd API with its key.
inline std::string_view name_in(std::string_view message) {
    return first_field(message).bytes;
}

// Returns the field number of the Input in a ValueCommand. Protobuf keeps the last of several.
inline int input_number_in(std::string_view value_command) {
    std::string_view input =
        find_field(value_command, server::v1::ValueCommand::kInputFieldNumber).bytes;
    int number = take_field(input).number;
    while (number != 0 && !input.empty()) {
        number = take_field(input).number;
    }
    return number;
}

// Calls `use` with each serialized operation of a TransactionCommand. Returns their number.
template <class Use>
std::size_t for_each_operation_in(std::string_view transaction_command, const Use& use) {
    using server::v1::Transaction;
    std::size_t count = 0;
    std::string_view rest = first_field(transaction_command).bytes;
    for (Field field = take_field(rest); field.number != 0; field = take_field(rest)) {
        if (field.number == Transaction::kOperationsFieldNumber) {
            use(field.bytes);
            ++count;
        }
    }
    return count;
}

// The same with the footprint of each.
template <class Use>
std::size_t for_each_footprint(std::string_view transaction_command, const Use& use) {
    return for_each_operation_in(transaction_command, [&use](std::string_view operation) {
        use(operations::footprint_of(operation));
    });
}

// The work that the operations of a large transaction take in any state: each is parsed and
// checked, and gets a result.
inline std::size_t work_of_operations(std::size_t count) {
    constexpr std::size_t work_per_operation = 2;
    return std::cmp_greater(count, small_transaction_operations_max) ? work_per_operation * count
                                                                     : 0;
}

// Walks the serialized TxnRequest in an EtcdCommand. Calls `use` with the request of each
// RequestOp, and `use_compare` with each Compare, in both branches and in nested transactions.
template <class Use, class UseCompare>
void for_each_etcd_part(std::string_view txn, const Use& use, const UseCompare& use_compare,
                        int depth = 0) {
    constexpr int depth_max = 50;  // protobuf parses no more
    for (Field field = take_field(txn); field.number != 0; field = take_field(txn)) {
        const Field request = first_field(field.bytes);
        if (field.number == etcdserverpb::TxnRequest::kCompareFieldNumber) {
            use_compare(field.bytes);
        } else if (request.number != etcdserverpb::RequestOp::kRequestTxnFieldNumber) {
            use(request);
        } else if (depth < depth_max) {
            for_each_etcd_part(request.bytes, use, use_compare, depth + 1);
        }
    }
}

// The keys that a range or a delete of the etcd API covers.
inline NameRange etcd_range_in(std::string_view request) {
    constexpr int end = etcdserverpb::DeleteRangeRequest::kRangeEndFieldNumber;
    static_assert(end == etcdserverpb::RangeRequest::kRangeEndFieldNumber);
    return {name_in(request), find_field(request, end).bytes};
}

}  // namespace cairn::fsm
