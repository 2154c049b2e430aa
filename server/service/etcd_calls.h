// The calls of the etcd API; see call.h. GetLease and ListLeases are in
// server/store/etcd_queries.h. A problem that etcd has a name for has a Problem::refusal.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "cairn/server/v1/command.pb.h"
#include "fsm/etcd/txn.h"
#include "server/service/call.h"

namespace cairn::server {

// Returns an empty command. It takes one allocation, together with the messages of a put.
std::shared_ptr<v1::Command> make_command();

// Its message can be anything, but has no unknown fields: they would get into the log.
struct WriteEtcd {
    std::shared_ptr<v1::Command> command = make_command();  // has an EtcdCommand
    std::size_t bytes = 0;                                  // about its size
    int ops_max = fsm::txn_ops_default;
};

// The response stays serialized, because most callers only pass it on.
struct EtcdWritten {
    bool has_succeeded() const;  // the comparisons held

    fsm::Index revision = 0;
    std::int64_t ttl_s = 0;     // for a lease that was granted or renewed
    std::string_view txn = {};  // a TxnResponse without a header, in `output`
    fsm::Bytes output = {};
};

// Returns the problem for a refusal. The front end supplies etcd's error text.
Problem refused(fsm::Refusal refusal);
// Decodes the output of a command that returns an EtcdOutput.
Result<EtcdWritten> etcd_result_of(const fsm::Output& output);

std::size_t bytes_of(const WriteEtcd& call);
Result<Write> query_of(WriteEtcd& call, const Terms& terms);
Claim claim_of(const WriteEtcd& call);
void amend_claim(const WriteEtcd& call, const EtcdWritten& written, Claim& claim);
Result<EtcdWritten> result_of(const WriteEtcd& call, Write::Answer& answer, const Context& context);

// A transaction without puts and deletes, which can be anything else. One without operations reads
// just the revisions.
struct ReadEtcd {
    std::shared_ptr<const etcdserverpb::TxnRequest> txn;  // null once it was found invalid
    Consistency consistency = Consistency::linearizable;
    std::size_t bytes = 0;  // about its size
    bool is_later_page = false;
    bool is_page = false;  // see fsm::RangeScan
    int ops_max = fsm::txn_ops_default;
};

std::size_t bytes_of(const ReadEtcd& call);
Result<ReadRanges> query_of(ReadEtcd& call, const Terms& terms);
Claim claim_of(const ReadEtcd& call);
Result<fsm::TxnReading> result_of(const ReadEtcd& call, fsm::TxnReading& reading,
                                  const Context& context);

// The service sets the `sender` of these two.
Claim claim_of(const GetLease& call);
Result<GetLease::Answer> result_of(const GetLease& call, GetLease::Answer& answer,
                                   const Context& context);
Claim claim_of(const ListLeases& call);

}  // namespace cairn::server
