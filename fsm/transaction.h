// Transactions: several operations that apply at the same index, or not at all. Internal to the
// state machine, except the rules that need no state.
//
// All conditions are about the state before the transaction. Then the operations apply in order, so
// that a get sees the writes before it.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "cairn/server/v1/transaction.pb.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

constexpr int transaction_operations_max = 128;
// Of one lease; from cluster version 6 on also of all leases that one transaction deletes.
constexpr std::size_t tied_values_max = 10'000;
constexpr std::size_t deleted_together_max = 10'000;
// Of the values that a transaction returns, unless it is only one. From cluster version 6 on.
constexpr std::size_t returned_bytes_max = std::size_t{4} << 20;

// Why no state allows this transaction; empty: one may.
std::string transaction_fault(const server::v1::Transaction& transaction);

// The first cluster version that has all it uses.
Version version_needed(const server::v1::Transaction& transaction);

// A right that it needs. Views of the transaction.
struct NameUse {
    Access access = Access::read;
    std::string_view name;  // or a prefix
};
std::vector<NameUse> uses_of(const server::v1::Transaction& transaction,
                             Version version = latest_version);

class StateMachine::TransactionRun {
 public:
    // `transaction` has no fault.
    TransactionRun(StateMachine& machine, const server::v1::Transaction& transaction,
                   std::vector<Event>& events)
        : machine_(machine), transaction_(transaction), events_(events) {}

    // Output::value has the bytes of a TransactionOutput. Status::conflict: a condition failed;
    // Status::invalid: the results would be too large.
    Output run();

 private:
    using Operation = server::v1::TransactionOperation;
    using Put = Operation::Put;
    using Failure = server::v1::TransactionFailure;
    using Result = server::v1::TransactionResult;

    Index index_of(std::string_view name) const;
    void check(int number);
    void check_lease(int number, const Put& put);
    void check_kept_lease(int number, const Put& put);
    void fail(int number, std::string_view name, Failure::Reason reason);
    // Counts the values that end with `name`; true if the transaction now deletes too many.
    bool ends_too_many(std::string_view name);
    // At most deleted_together_max and one more. Valid until a value is removed.
    std::vector<std::string_view> names_with(std::string_view prefix) const;
    std::size_t returned_bytes(int number) const;
    bool returns_too_much() const;

    void apply(const Operation& operation, Result& result);
    void apply_put(const Put& put, Result::Put& result);
    void apply_get(std::string_view name, Result::Get& result) const;
    bool remove(std::string_view name);
    std::size_t remove_prefix(std::string_view prefix);

    StateMachine& machine_;
    const server::v1::Transaction& transaction_;
    std::vector<Event>& events_;
    server::v1::TransactionOutput output_;
    std::size_t ending_values_ = 0;
};

}  // namespace cairn::fsm
