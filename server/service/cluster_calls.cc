#include "server/service/cluster_calls.h"

#include <string>
#include <utility>

namespace cairn::server {

Claim claim_of(const GetStatus& /*call*/) {
    return {};
}

Result<GetMetrics> query_of(GetMetrics& call, const Terms& terms) {
    using Scope = GetMetrics::Scope;
    return GetMetrics{terms.caller.is_cluster_administrator() ? Scope::all
                      : terms.caller.is_tenant()              ? Scope::store
                                                              : Scope::node,
                      call.is_recent};
}

Claim claim_of(const GetMetrics& /*call*/) {
    return {};
}

Result<GetStatus> query_of(CheckHealth& call, const Terms& /*terms*/) {
    return GetStatus{call.read};
}

Claim claim_of(const CheckHealth& /*call*/) {
    return {.who = Claim::Who::anybody};
}

Result<GetStatus> query_of(GetHomeStatus& /*call*/, const Terms& /*terms*/) {
    return GetStatus{{Consistency::local}};
}

Claim claim_of(const GetHomeStatus& call) {
    return {.store = call.store};
}

Claim claim_of(const TransferLeadership& call) {
    return {.who = Claim::Who::cluster, .is_change = true, .name = std::to_string(call.member)};
}

Claim claim_of(const ChangeMember& call) {
    return {.who = Claim::Who::cluster,
            .is_change = true,
            .name = std::to_string(call.member),
            .store = fsm::default_store_id};
}

Result<MemberChanged> result_of(const ChangeMember& call, ChangeMember::Answer& answer,
                                const Context& /*context*/) {
    return MemberChanged{!call.remove && answer.is_changed, std::move(answer.cluster)};
}

int success_status(const MemberChanged& changed) {
    return changed.is_added ? 201 : 200;
}

Claim claim_of(const FinishUpgrade& /*call*/) {
    return {.who = Claim::Who::cluster, .is_change = true, .store = fsm::default_store_id};
}

Claim claim_of(const TakeSnapshot& /*call*/) {
    return {.who = Claim::Who::administrator, .is_change = true};
}

void explain(const TakeSnapshot& /*call*/, Failure failure, Problem& problem) {
    if (failure == Failure::disk_error) {
        problem.detail = "The snapshot failed: " + problem.detail + ".";
    }
}

Claim claim_of(const CreateBackup& /*call*/) {
    return {.who = Claim::Who::backup};
}

void explain(const CreateBackup& /*call*/, Failure failure, Problem& problem) {
    constexpr int backup_retry_after_s = 10;
    if (failure == Failure::disk_error) {
        problem.detail = "The backup failed: " + problem.detail + ".";
    } else if (failure == Failure::overloaded) {
        problem = {
            .reason = Reason::overloaded,
            .detail = "This node is busy with other backups; retry later, or use another node.",
            .retry_after_s = backup_retry_after_s};
    }
}

Claim claim_of(const ReadPiece& /*call*/) {
    return {.who = Claim::Who::backup, .is_continuation = true};
}

}  // namespace cairn::server
