// The supported methods of etcd's Cluster and Maintenance services.
#include <algorithm>
#include <string>

#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

bool is_learner_in(const ClusterStatus& cluster) {
    return std::ranges::any_of(cluster.members, [&](const MemberStatus& member) {
        return member.id == cluster.node && !member.voter;
    });
}

}  // namespace

// Clients look for the members before they sign in. Only those with a token see the Raft addresses.
Awaitable<Reply> member_list(Call& call, const etcdserverpb::MemberListRequest& request) {
    CheckHealth check;
    check.read.consistency =
        request.linearizable() ? Consistency::linearizable : Consistency::local;
    const Result<ClusterStatus> cluster = co_await call.service.call(call.context, check);
    if (!cluster) {
        co_return failure(call, cluster.error());
    }
    if (request.linearizable() && cluster->leader == 0) {
        co_return failure(call, problem_of(Failure::no_leader, {}, 0, false));
    }
    etcdserverpb::MemberListResponse response;
    for (const MemberStatus& member : cluster->members) {
        etcdserverpb::Member& added = *response.add_members();
        added.set_id(member.id);
        added.set_name("node-" + std::to_string(member.id));
        added.set_islearner(!member.voter);
        if (!member.etcd_url.empty()) {
            added.add_clienturls(member.etcd_url);
        }
        if (call.context.caller.is_admitted()) {
            added.add_peerurls("cairn://" + member.raft_address);
        }
    }
    co_return success(call, call.context.receipt.served->revision, response);
}

Awaitable<Reply> node_status(Call& call, const etcdserverpb::StatusRequest& /*request*/) {
    const Result<ClusterStatus> cluster = co_await ask(call, GetStatus{{Consistency::local}});
    if (!cluster) {
        co_return failure(call, cluster.error());
    }
    etcdserverpb::StatusResponse response;
    response.set_version(std::string(server_version));
    response.set_storageversion(std::string(cluster_version));
    response.mutable_downgradeinfo();
    // Clients divide by both sizes.
    response.set_dbsize(
        std::max<std::int64_t>(static_cast<std::int64_t>(cluster->data.usage.bytes), 1));
    response.set_dbsizequota(
        static_cast<std::int64_t>(cluster->data.max_bytes.value_or(INT64_MAX)));
    response.set_dbsizeinuse(response.dbsize());
    response.set_leader(cluster->leader);
    response.set_raftindex(cluster->commit_index);
    response.set_raftterm(cluster->term);
    response.set_raftappliedindex(cluster->applied_index);
    response.set_islearner(is_learner_in(*cluster));
    if (!cluster->ready) {
        response.add_errors(cluster->leader == 0 ? "etcdserver: no leader"
                                                 : "cairn: " + cluster->not_ready_reason);
    }
    co_return success(call, call.context.receipt.served->revision, response);
}

Awaitable<Reply> alarm(Call& call, const etcdserverpb::AlarmRequest& request) {
    if (request.action() == etcdserverpb::AlarmRequest::ACTIVATE) {
        co_return Reply{unimplemented("alarm")};
    }
    co_return success(call, call.service.view(call.context).revision,
                      etcdserverpb::AlarmResponse());
}

// Cairn has nothing to defragment. It succeeds so that the maintenance jobs of etcd go on.
Awaitable<Reply> defragment(Call& call, const etcdserverpb::DefragmentRequest& /*request*/) {
    const Result<ClusterStatus> cluster = co_await ask(call, GetStatus{{Consistency::local}});
    if (!cluster) {
        co_return failure(call, cluster.error());
    }
    co_return success(call, call.context.receipt.served->revision,
                      etcdserverpb::DefragmentResponse());
}

Awaitable<std::optional<std::string>> check_health(Call& call, HealthCheck kind) {
    const bool is_serializable = kind != HealthCheck::linearizable_read;
    CheckHealth check;
    check.read.consistency = is_serializable ? Consistency::local : Consistency::linearizable;
    const Result<ClusterStatus> cluster = co_await call.service.call(call.context, check);
    if (cluster && kind == HealthCheck::non_learner && is_learner_in(*cluster)) {
        co_return "not supported for learner";
    }
    if (!cluster) {
        co_return cluster.error().detail;
    }
    if (is_serializable) {
        co_return std::nullopt;
    }
    if (!cluster->ready) {
        co_return cluster->not_ready_reason.empty() ? "This node is not ready."
                                                    : cluster->not_ready_reason;
    }
    co_return std::nullopt;
}

}  // namespace cairn::server::etcd
