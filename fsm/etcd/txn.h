// Transactions of the etcd API: comparisons, two branches, and nesting. Checks them and finds the
// operations that they carry out. Plain functions, for any thread that may use their arguments.
#pragma once

#include <cstddef>
#include <vector>

#include "etcdserverpb/keys.pb.h"
#include "fsm/stored_values.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

// As in etcd: of the longest list, together with those of the transactions around it.
constexpr int txn_list_size_max = 128;
// Of one transaction with all nested ones: operations that it can carry out together, and all its
// operations and comparisons.
constexpr std::size_t txn_path_size_max = 256;
constexpr std::size_t txn_size_max = 1024;
// Values that its comparisons look at, and if it writes also its ranges. Comparing 4 KiB of a value
// counts as one more.
constexpr std::size_t txn_looked_at_max(Version version) {
    return version >= etcd_leases_version ? 2'000'000 : 10'000;
}
constexpr std::size_t compared_bytes_per_value = 4096;

// Calls `use` with each range, put and delete of both branches.
template <class Use>
void for_each_request_op(const etcdserverpb::TxnRequest& txn, const Use& use) {
    for (const auto* const branch : {&txn.success(), &txn.failure()}) {
        for (const etcdserverpb::RequestOp& operation : *branch) {
            if (operation.has_request_txn()) {
                for_each_request_op(operation.request_txn(), use);
            } else {
                use(operation);
            }
        }
    }
}

// Why no state allows it. The other functions are only for transactions without a fault.
Refusal txn_fault(const etcdserverpb::TxnRequest& txn);

bool only_reads(const etcdserverpb::TxnRequest& txn);
bool has_put(const etcdserverpb::TxnRequest& txn);

// The rights that it needs, whichever branches it takes. Views of the transaction.
std::vector<NameUse> uses_of(const etcdserverpb::TxnRequest& txn);

// The way through a transaction. All comparisons are about the state before it.
struct TxnPath {
    std::vector<bool> successes;  // of it and the nested ones on the way, in the order of the text
    std::vector<const etcdserverpb::RequestOp*> operations;  // without those
    std::size_t looked_at = 0;  // more than txn_looked_at_max: the rest is incomplete
};
TxnPath choose_path(const etcdserverpb::TxnRequest& txn, const StateMachine& machine);

// Fills in what an empty response says about the way. Returns the place for the response to each of
// TxnPath::operations.
std::vector<etcdserverpb::ResponseOp*> lay_out(const etcdserverpb::TxnRequest& txn,
                                               const std::vector<bool>& successes,
                                               etcdserverpb::TxnResponse& response);

}  // namespace cairn::fsm
