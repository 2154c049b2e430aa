// Transactions of the etcd API: comparisons, two branches, and nesting. Checks them and finds the
// operations that they carry out. Plain functions, for any thread that may use their arguments.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <vector>

#include "etcdserverpb/keys.pb.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

// The default and the highest value of --max-txn-ops. As in etcd, it limits the longest list of a
// transaction plus those of the transactions around it. Only the node that takes a request applies
// its own setting. The state machine goes by the cluster version, so that all members agree.
constexpr int txn_ops_default = 128;
constexpr int txn_ops_max(Version version) {
    return version >= large_txn_version ? 10'000 : txn_ops_default;
}
// These two limit a transaction with all nested ones: the operations that it can carry out
// together, and all its operations and comparisons.
constexpr std::size_t txn_path_size_max(int ops_max) {
    return 2 * static_cast<std::size_t>(std::max(ops_max, txn_ops_default));
}
constexpr std::size_t txn_size_max(int ops_max) {
    return 4 * txn_path_size_max(ops_max);
}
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
Refusal txn_fault(const etcdserverpb::TxnRequest& txn, int ops_max = txn_ops_default);
// The same for the key and the value of a put.
Refusal content_fault(std::string_view key, std::string_view value);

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
