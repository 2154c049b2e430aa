#include "fsm/command_cost.h"

#include <algorithm>
#include <cstdint>
#include <functional>

#include "fsm/command.h"
#include "fsm/command_reader.h"
#include "fsm/etcd/leases.h"
#include "fsm/etcd/txn.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

namespace {

using server::v1::Command;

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
            ++parts;
            if (request.number == RequestOp::kRequestPutFieldNumber) {
                ++puts;
                return;
            }
            const NameRange names = etcd_range_in(request.bytes);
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
            for_each_etcd_part(command.bytes, add_request, add_compare);
            add_parts();
        } else if (command.number == server::v1::EtcdCommand::kRevokeLeaseFieldNumber) {
            work += machine.leases().tied_count(lease_name(static_cast<LeaseId>(command.varint)));
        }
    }

    // Any command can expire an overdue lease that it names.
    void add_name(std::string_view name, bool deletes) {
        work += deletes || has_overdue ? machine.leases().tied_count(name) : 0;
    }

    void add_operation(const operations::Footprint& operation) {
        if (operation.is_prefix) {
            add_range({operation.name, end_of_prefix(operation.name), true}, operation.deletes);
            return;
        }
        add_name(operation.name, operation.deletes);
        if (!operation.second_name.empty()) {
            add_name(operation.second_name, operation.deletes);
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
    const Field body = envelope_of(command).body;
    std::size_t more_expiring = 0;
    if (body.number == Command::kEtcdFieldNumber) {
        counter.add_etcd(first_field(body.bytes));
    } else if (body.number == Command::kValueFieldNumber && has_ties) {
        counter.add_name(name_in(body.bytes),
                         input_number_in(body.bytes) == ValueInput::kDeleteFieldNumber);
    } else if (body.number == Command::kTransactionFieldNumber) {
        more_expiring = for_each_footprint(
            body.bytes, [&counter](const auto& operation) { counter.add_operation(operation); });
        counter.work += work_of_operations(more_expiring);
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

bool only_changes_data(std::string_view command) {
    const int kind = envelope_of(command).body.number;
    return kind == Command::kValueFieldNumber || kind == Command::kTransactionFieldNumber ||
           kind == Command::kEtcdFieldNumber || kind == Command::kClockFieldNumber ||
           kind == Command::kForgetFieldNumber || kind == Command::kEvictFieldNumber;
}

CommandCost CostEstimator::cost_of(const StateMachine* machine, const CommandFacts& facts) const {
    CommandCost cost{.operations = facts.weight};
    for (const CommandFacts::Read& read : facts.reads) {
        const bool is_counted = !read.names.is_one() && machine != nullptr;
        const Usage usage = is_counted ? usage_of(machine->values(), read.names) : Usage();
        cost.operations +=
            std::clamp<std::size_t>(usage.values, 1, operations::range_weight_max) - 1;
        if (read.is_returned) {
            const std::size_t bytes =
                is_counted ? usage.bytes : bytes_of(machine, read.names.first);
            cost.returned_bytes += std::max(bytes, read.put_bytes);
        }
    }
    if (facts.is_etcd_txn) {
        cost.returned_bytes = std::min(cost.returned_bytes, returned_bytes_max);
    }
    if (!facts.replay_key.empty() && machine != nullptr) {
        cost.returned_bytes =
            std::max(cost.returned_bytes, replayed_bytes(*machine, facts.replay_key, facts.sender));
    }
    return cost;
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

void CostEstimator::note(const CommandFacts& facts, Index index, Index applied_index) {
    for (const CommandFacts::Put& put : facts.puts) {
        PendingWrite& written = written_[slot_of(put.name)];
        written = {index, std::max(put.bytes, written.index > applied_index ? written.bytes : 0)};
    }
}

}  // namespace cairn::fsm
