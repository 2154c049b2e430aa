// Turns the way through a transaction into one Write, and checks what the write engine doesn't know
// of. Internal to the state machine.
//
// Every node must come to the same result, and its effects can't fail. So its ranges can't read the
// past, which nodes remember differently, and their limits are checked beforehand, with estimates
// that are rather too high than too low.
#pragma once

#include <cstddef>
#include <forward_list>
#include <map>
#include <string>
#include <string_view>

#include "fsm/etcd/txn.h"
#include "fsm/state_machine.h"
#include "fsm/write_engine.h"

namespace cairn::fsm {

class TxnPlan {
 public:
    // `sender` is null in a cluster without tokens. The transaction outlives the plan.
    TxnPlan(const etcdserverpb::TxnRequest& txn, const StateMachine& machine, const Token* sender);

    Refusal refusal() const { return refusal_; }
    bool is_forbidden() const { return is_forbidden_; }  // it uses the lease of another
    const TxnPath& path() const { return path_; }
    // Has an operation for each of the path; that of a range is a check that holds.
    const Write& write() const { return write_; }

 private:
    Refusal check_put(const etcdserverpb::PutRequest& put, bool is_alone);
    void add_put(const etcdserverpb::PutRequest& put);
    void add_delete(const etcdserverpb::DeleteRangeRequest& remove);
    void add_range(const etcdserverpb::RangeRequest& range);
    void index_writes();
    void count_returned(std::size_t bytes);
    void refuse(Refusal refusal) { refusal_ = refusal_ == Refusal::none ? refusal : refusal_; }

    const StateMachine& machine_;
    const Token* sender_;
    TxnPath path_;
    Write write_{.kind = Output::Kind::etcd, .sees_overdue = true};
    std::forward_list<std::string> lease_names_;  // that write_ has views of
    // What the first `indexed_` operations write. Only ranges need that.
    std::size_t indexed_ = 0;
    std::map<std::string_view, std::size_t> put_bytes_;  // the size of each key's value
    bool has_written_ = false;
    Refusal refusal_ = Refusal::none;
    bool is_forbidden_ = false;
    std::size_t deleted_ = 0;  // by the operations so far, with the values tied to those
    std::size_t returned_bytes_ = 0;
    std::size_t largest_bytes_ = 0;  // of one returned value
};

}  // namespace cairn::fsm
