// The calls about the cluster and this node; see call.h. Most are queries of
// server/store/queries.h.
#pragma once

#include "server/service/call.h"

namespace cairn::server {

Claim claim_of(const GetStatus& call);
Result<GetMetrics> query_of(GetMetrics& call, const Terms& terms);
Claim claim_of(const GetMetrics& call);

// The status for those who have no token: front ends show only whether the node is ready, and where
// the members are.
struct CheckHealth : GetStatus {};

Result<GetStatus> query_of(CheckHealth& call, const Terms& terms);
Claim claim_of(const CheckHealth& call);

// Gets this node's view of the store that has the caller's token. The token's deadline is in the
// log time of that store, whichever store the caller has chosen.
struct GetHomeStatus {
    fsm::StoreId store = fsm::default_store_id;

    using Answer = ClusterStatus;
};

Result<GetStatus> query_of(GetHomeStatus& call, const Terms& terms);
Claim claim_of(const GetHomeStatus& call);

// The service sets the `sender` of these two.
Claim claim_of(const TransferLeadership& call);
Claim claim_of(const ChangeMember& call);

struct MemberChanged {
    bool is_added = false;  // false also if it already was a member
    ClusterStatus cluster;
};

Result<MemberChanged> result_of(const ChangeMember& call, ChangeMember::Answer& answer,
                                const Context& context);
int success_status(const MemberChanged& changed);

Claim claim_of(const FinishUpgrade& call);

Claim claim_of(const TakeSnapshot& call);
void explain(const TakeSnapshot& call, Failure failure, Problem& problem);

Claim claim_of(const CreateBackup& call);
void explain(const CreateBackup& call, Failure failure, Problem& problem);
Claim claim_of(const ReadPiece& call);

}  // namespace cairn::server
