#include "fsm/command_cost.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <tuple>
#include <utility>

#include <google/protobuf/io/coded_stream.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "fsm/etcd/leases.h"
#include "fsm/etcd/txn.h"
#include "fsm/transaction.h"
#include "fsm/values/name_range.h"
#include "fsm/wire_format.h"

namespace cairn::fsm {

namespace {

using Input = ::atomix::multiraft::atomic::value::v1::AtomicValueInput;
using Operation = server::v1::TransactionOperation;
using server::v1::Command;
using server::v1::TransactionCommand;
using server::v1::ValueCommand;

// A prefix or a range counts as at most this many operations.
constexpr std::size_t range_operations_max = 128;

// A get, and a ValueCommand, begins with its name.
std::string_view name_in(std::string_view message) {
    return first_field(message).bytes;
}

// Returns the operation's name, which is either its first field or the field `bytes_number`.
std::string_view name_in(std::string_view operation, int bytes_number) {
    const Field first = first_field(operation);
    return first.number == 1 ? first.bytes : find_field(operation, bytes_number).bytes;
}

// Also for an add.
std::string_view name_in_put(std::string_view put) {
    static_assert(int{Operation::Put::kNameBytesFieldNumber} ==
                  Operation::Add::kNameBytesFieldNumber);
    return name_in(put, Operation::Put::kNameBytesFieldNumber);
}

template <class Use>
void for_each_operation(std::string_view transaction, Use use) {
    std::string_view rest = first_field(transaction).bytes;
    for (Field field = take_field(rest); field.number != 0; field = take_field(rest)) {
        if (field.number == server::v1::Transaction::kOperationsFieldNumber) {
            use(first_field(field.bytes));
        }
    }
}

// Counts the operations that can create a value.
std::size_t count_written(std::string_view transaction) {
    std::size_t count = 0;
    for_each_operation(transaction, [&count](const Field& operation) {
        if (operation.number == Operation::kPutFieldNumber ||
            operation.number == Operation::kMoveFieldNumber ||
            operation.number == Operation::kAddFieldNumber) {
            ++count;
        }
    });
    return count;
}

// Walks the serialized TxnRequest in an EtcdCommand. Calls `use` with the request of each
// RequestOp, and `use_compare` with each Compare, in both branches and in nested transactions.
template <class Use, class UseCompare>
void for_each_part(std::string_view txn, const Use& use, const UseCompare& use_compare,
                   int depth = 0) {
    constexpr int depth_max = 50;  // protobuf parses no more
    for (Field field = take_field(txn); field.number != 0; field = take_field(txn)) {
        const Field request = first_field(field.bytes);
        if (field.number == etcdserverpb::TxnRequest::kCompareFieldNumber) {
            use_compare(field.bytes);
        } else if (request.number != etcdserverpb::RequestOp::kRequestTxnFieldNumber) {
            use(request);
        } else if (depth < depth_max) {
            for_each_part(request.bytes, use, use_compare, depth + 1);
        }
    }
}

template <class Use>
void for_each_request(std::string_view txn, const Use& use) {
    for_each_part(txn, use, [](std::string_view /*compare*/) {});
}

std::string_view txn_in(std::string_view etcd_command) {
    return find_field(etcd_command, server::v1::EtcdCommand::kTxnFieldNumber).bytes;
}

// Protobuf writes the sender before a command with a higher field number.
Field body_of(std::string_view command) {
    const Field first = take_field(command);
    return first.number == Command::kSenderFieldNumber ? take_field(command) : first;
}

// An operation is also parsed and checked, and gets a result.
std::size_t work_of_operation_count(std::size_t count) {
    constexpr std::size_t work_per_operation = 2;
    return std::cmp_greater(count, small_transaction_operations_max) ? work_per_operation * count
                                                                     : 0;
}

struct WorkCounter {
    void add_range(const NameRange& names, bool deletes) {
        if (names.is_one()) {
            work += deletes ? machine.leases().tied_count(names.first) : 0;
            return;
        }
        for (RangeCursor cursor(machine.values(), names); cursor.get() != nullptr && work <= limit;
             cursor.next()) {
            work += 1 + cursor.get()->bytes().size() / compared_bytes_per_value +
                    (deletes ? machine.leases().tied_count(cursor.get()->name()) : 0);
        }
    }

    // Adds the work for the parts of a transaction that needs a raised --max-txn-ops.
    void add_parts() {
        constexpr std::size_t work_per_part = 4;
        work += parts > txn_size_max(txn_ops_default) ? work_per_part * parts : 0;
        work += parts > txn_path_size_max(txn_ops_default) ? reread_puts : 0;
    }

    void add_compares(const etcdserverpb::TxnRequest& txn) {
        parts +=
            static_cast<std::size_t>(txn.compare_size() + txn.success_size() + txn.failure_size());
        for (const etcdserverpb::Compare& compare : txn.compare()) {
            add_range(range_of(compare), false);
        }
        for (const auto* const branch : {&txn.success(), &txn.failure()}) {
            for (const etcdserverpb::RequestOp& operation : *branch) {
                if (operation.has_request_txn()) {
                    add_compares(operation.request_txn());
                }
            }
        }
    }

    void add_etcd(const Field& command) {
        using etcdserverpb::Compare;
        using etcdserverpb::RequestOp;
        const auto add_request = [this](const Field& request) {
            constexpr int end = etcdserverpb::DeleteRangeRequest::kRangeEndFieldNumber;
            ++parts;
            if (request.number == RequestOp::kRequestPutFieldNumber) {
                ++puts;
                return;
            }
            const NameRange names{name_in(request.bytes), find_field(request.bytes, end).bytes};
            reread_puts += names.is_one() ? 0 : puts;
            add_range(names, request.number == RequestOp::kRequestDeleteRangeFieldNumber);
        };
        const auto add_compare = [this](std::string_view compare) {
            ++parts;
            add_range({find_field(compare, Compare::kKeyFieldNumber).bytes,
                       find_field(compare, Compare::kRangeEndFieldNumber).bytes},
                      false);
        };
        if (command.number == server::v1::EtcdCommand::kTxnFieldNumber) {
            for_each_part(command.bytes, add_request, add_compare);
            add_parts();
        } else if (command.number == server::v1::EtcdCommand::kRevokeLeaseFieldNumber) {
            work += machine.leases().tied_count(lease_name(static_cast<LeaseId>(command.varint)));
        }
    }

    // Any command can expire an overdue lease that it names.
    void add_name(std::string_view name, bool deletes) {
        work += deletes || has_overdue ? machine.leases().tied_count(name) : 0;
    }

    void add_operation(const Field& operation) {
        if (operation.number == Operation::kDeletePrefixFieldNumber) {
            const std::string_view prefix =
                name_in(operation.bytes, Operation::DeletePrefix::kPrefixBytesFieldNumber);
            add_range({prefix, end_of_prefix(prefix), true}, true);
        } else if (operation.number == Operation::kDeleteFieldNumber) {
            add_name(name_in(operation.bytes, Operation::Delete::kNameBytesFieldNumber), true);
        } else if (operation.number == Operation::kMoveFieldNumber) {
            using Move = Operation::Move;
            for (const int field : {Move::kFromFieldNumber, Move::kFromBytesFieldNumber,
                                    Move::kToFieldNumber, Move::kToBytesFieldNumber}) {
                add_name(find_field(operation.bytes, field).bytes, false);
            }
        } else if (operation.number == Operation::kCheckFieldNumber &&
                   find_field(operation.bytes, Operation::Check::kPermanentCountFieldNumber)
                           .number != 0) {
            const std::string_view prefix =
                name_in(operation.bytes, Operation::Check::kNameBytesFieldNumber);
            add_range({prefix, end_of_prefix(prefix), true}, false);
        } else {
            add_name(name_in_put(operation.bytes), false);
        }
    }

    // The values that are tied to the next `count` values that expire.
    void add_expiry(std::size_t count, std::int64_t now_ns) {
        for (const auto& [at_ns, stored] : machine.deadlines()) {
            if (at_ns > now_ns || count == 0 || work > limit) {
                return;
            }
            if (stored->lease()) {
                ++work;  // it may end with its lease, so that one more can expire
            } else {
                --count;
                work += machine.leases().tied_count(stored->name());
            }
        }
    }

    const StateMachine& machine;
    const std::size_t limit;
    const bool has_overdue = false;
    std::size_t work = 0;
    // These count within an etcd transaction.
    std::size_t parts = 0;
    std::size_t puts = 0;
    std::size_t reread_puts = 0;  // each range may look at all puts before it
};

}  // namespace

std::size_t work_of_entry(const StateMachine& machine, std::int64_t stamp_ns,
                          std::string_view command, std::size_t limit) {
    const std::int64_t now_ns = std::max(stamp_ns, machine.time_ns());
    const bool has_ties = !machine.leases().ties().empty();
    WorkCounter counter{
        machine, limit,
        has_ties && !machine.deadlines().empty() && machine.deadlines().begin()->at_ns <= now_ns};
    const Field body = body_of(command);
    std::size_t more_expiring = 0;
    if (body.number == Command::kEtcdFieldNumber) {
        counter.add_etcd(first_field(body.bytes));
    } else if (body.number == Command::kValueFieldNumber && has_ties) {
        const Field input = find_field(body.bytes, ValueCommand::kInputFieldNumber);
        counter.add_name(name_in(body.bytes),
                         first_field(input.bytes).number == Input::kDeleteFieldNumber);
    } else if (body.number == Command::kTransactionFieldNumber) {
        for_each_operation(body.bytes, [&](const Field& operation) {
            counter.add_operation(operation);
            ++more_expiring;
        });
        counter.work += work_of_operation_count(more_expiring);
    } else if (body.number == Command::kClockFieldNumber) {
        more_expiring = backlog_values_per_clock;
    } else if (body.number == Command::kForgetFieldNumber) {
        counter.work =
            machine.size() + machine.history().size() + machine.kept().outcomes().size() +
            (machine.sizes().versions_bytes + machine.kept().bytes()) / sizeof(PastValue);
    }
    if (counter.has_overdue && !machine.is_suspended() && !is_etcd_command(command)) {
        counter.add_expiry(machine.expiring_per_entry() + more_expiring, now_ns);
    }
    return counter.work;
}

std::size_t work_of_compares(const StateMachine& machine, const etcdserverpb::TxnRequest& txn,
                             std::size_t limit) {
    WorkCounter counter{machine, limit};
    counter.add_compares(txn);
    counter.add_parts();
    return counter.work;
}

std::size_t work_of_operations(std::string_view command) {
    constexpr std::size_t operation_bytes_min = 7;
    const Field body = body_of(command);
    std::size_t count = 0;
    if (body.number == Command::kTransactionFieldNumber &&
        body.bytes.size() > small_transaction_operations_max * operation_bytes_min) {
        for_each_operation(body.bytes, [&count](const Field& /*operation*/) { ++count; });
    }
    return work_of_operation_count(count);
}

bool only_changes_data(std::string_view command) {
    const int kind = body_of(command).number;
    return kind == Command::kValueFieldNumber || kind == Command::kTransactionFieldNumber ||
           kind == Command::kEtcdFieldNumber || kind == Command::kClockFieldNumber ||
           kind == Command::kForgetFieldNumber || kind == Command::kEvictFieldNumber;
}

TokenId sender_of(std::string_view command) {
    const std::string_view bytes = find_field(command, Command::kSenderFieldNumber).bytes;
    TokenId sender = 0;
    if (bytes.size() == sizeof sender) {
        std::ignore = google::protobuf::io::CodedInputStream::ReadLittleEndian64FromArray(
            reinterpret_cast<const std::uint8_t*>(bytes.data()), &sender);
    }
    return sender;
}

CommandCost CostEstimator::cost_of(const StateMachine* machine, std::string_view command) const {
    const Field body = first_field(command);
    CommandCost cost;
    std::string_view key;
    if (body.number == Command::kTransactionFieldNumber) {
        cost = cost_of_transaction(machine, body.bytes);
        // Each value counts its comment.
        const std::size_t comment_bytes =
            find_field(command, Command::kCommentFieldNumber).bytes.size();
        cost.overhead_bytes = count_written(body.bytes) * (value_overhead_bytes + comment_bytes);
        key = find_field(body.bytes, TransactionCommand::kIdempotencyKeyFieldNumber).bytes;
    } else if (body.number == Command::kEtcdFieldNumber) {
        add_cost_of_txn(machine, txn_in(body.bytes), cost);
    } else if (body.number == Command::kValueFieldNumber) {
        const Field input = find_field(body.bytes, ValueCommand::kInputFieldNumber);
        if (first_field(input.bytes).number == Input::kSetFieldNumber) {
            return cost;
        }
        cost.returned_bytes = bytes_of(machine, name_in(body.bytes));
        key = find_field(body.bytes, ValueCommand::kIdempotencyKeyFieldNumber).bytes;
    }
    if (!key.empty() && machine != nullptr) {
        cost.returned_bytes =
            std::max(cost.returned_bytes, replayed_bytes(*machine, key, sender_of(command)));
    }
    return cost;
}

CommandCost CostEstimator::cost_of_transaction(const StateMachine* machine,
                                               std::string_view transaction) const {
    CommandCost cost{.operations = 0};
    std::size_t put_bytes = 0;  // the largest so far; a get may read it
    std::size_t previous_bytes = 0;
    for_each_operation(transaction, [&](const Field& operation) {
        // A prefix can have any number of names.
        cost.operations +=
            operation.number == Operation::kDeletePrefixFieldNumber ? range_operations_max : 1;
        if (operation.number == Operation::kMoveFieldNumber) {
            ++cost.operations;  // it writes two names
        } else if (operation.number == Operation::kGetFieldNumber) {
            cost.returned_bytes += std::max(put_bytes, bytes_of(machine, name_in(operation.bytes)));
        } else if (operation.number == Operation::kPutFieldNumber) {
            put_bytes = std::max(put_bytes, operation.bytes.size());
            if (find_field(operation.bytes, Operation::Put::kPrevIndexFieldNumber).number != 0) {
                previous_bytes += bytes_of(machine, name_in_put(operation.bytes));
            }
        }
    });
    constexpr int omits = server::v1::Transaction::kOmitsPrevValuesFieldNumber;
    if (previous_bytes != 0 && find_field(first_field(transaction).bytes, omits).varint == 0) {
        cost.returned_bytes += previous_bytes;
    }
    cost.operations = std::max<std::size_t>(cost.operations, 1);
    return cost;
}

void CostEstimator::add_cost_of_txn(const StateMachine* machine, std::string_view txn,
                                    CommandCost& cost) const {
    using etcdserverpb::DeleteRangeRequest;
    using etcdserverpb::RequestOp;
    std::size_t operations = 0;
    std::size_t put_bytes = 0;  // the largest so far; a range may read it
    for_each_request(txn, [&](const Field& request) {
        const bool is_put = request.number == RequestOp::kRequestPutFieldNumber;
        const bool is_range = request.number == RequestOp::kRequestRangeFieldNumber;
        const int prev_kv = is_put ? int{etcdserverpb::PutRequest::kPrevKvFieldNumber}
                                   : int{DeleteRangeRequest::kPrevKvFieldNumber};
        const NameRange names{
            name_in(request.bytes),
            is_put ? ""
                   : find_field(request.bytes, DeleteRangeRequest::kRangeEndFieldNumber).bytes};
        const Usage usage =
            names.is_one() || machine == nullptr ? Usage() : usage_of(machine->values(), names);
        operations += std::clamp<std::size_t>(usage.values, 1, range_operations_max);
        if (is_range || find_field(request.bytes, prev_kv).number != 0) {
            const std::size_t bytes =
                names.is_one() || machine == nullptr ? bytes_of(machine, names.first) : usage.bytes;
            cost.returned_bytes += std::max(bytes, is_range ? put_bytes : 0);
        }
        put_bytes = std::max(put_bytes, is_put ? request.bytes.size() : 0);
    });
    cost.operations = std::max<std::size_t>(operations, 1);
    cost.returned_bytes = std::min(cost.returned_bytes, returned_bytes_max);
}

std::size_t CostEstimator::slot_of(std::string_view name) {
    return std::hash<std::string_view>()(name) % slots;
}

std::size_t CostEstimator::bytes_of(const StateMachine* machine, std::string_view name) const {
    if (machine == nullptr) {
        return returned_bytes_max;
    }
    const Stored* const stored = machine->values().find(name);
    const PendingWrite& written = written_[slot_of(name)];
    return std::max(stored == nullptr ? 0 : stored->bytes().size(),
                    written.index > machine->applied_index() ? written.bytes : 0);
}

// A retry returns the kept output, even if its values are gone.
std::size_t CostEstimator::replayed_bytes(const StateMachine& machine, std::string_view key,
                                          TokenId sender) {
    const auto bytes_under = [&machine](std::string_view kept_key) {
        const KeptOutcome* const kept = machine.kept().find(kept_key, machine.time_ns());
        return kept == nullptr ? 0 : kept->output.value_bytes();
    };
    const TokenId owner = machine.tokens()->account_of(sender);
    return std::max(bytes_under(key), owner == 0 ? 0 : bytes_under(private_key(owner, key)));
}

void CostEstimator::note(std::string_view command, Index index, Index applied_index) {
    if (command.size() < noted_bytes_min) {
        return;
    }
    const Field body = first_field(command);
    if (body.number == Command::kValueFieldNumber) {
        note_value(name_in(body.bytes), body.bytes.size(), index, applied_index);
    } else if (body.number == Command::kTransactionFieldNumber) {
        for_each_operation(body.bytes, [&](const Field& operation) {
            if (operation.number == Operation::kPutFieldNumber) {
                note_value(name_in_put(operation.bytes), operation.bytes.size(), index,
                           applied_index);
            }
        });
    } else if (body.number == Command::kEtcdFieldNumber) {
        for_each_request(txn_in(body.bytes), [&](const Field& request) {
            if (request.number == etcdserverpb::RequestOp::kRequestPutFieldNumber) {
                note_value(name_in(request.bytes), request.bytes.size(), index, applied_index);
            }
        });
    }
}

void CostEstimator::note_value(std::string_view name, std::size_t bytes, Index index,
                               Index applied_index) {
    PendingWrite& written = written_[slot_of(name)];
    written = {index, std::max(bytes, written.index > applied_index ? written.bytes : 0)};
}

}  // namespace cairn::fsm
