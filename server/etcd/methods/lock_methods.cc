// The services Lock and Election. They use the keys of etcd's recipes, so their clients share locks
// and elections with those that only use KV and Watch.
#include <utility>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "server/etcd/methods/contender.h"
#include "server/etcd/methods/lock_support.h"
#include "v3electionpb/election.pb.h"
#include "v3lockpb/lock.pb.h"

namespace cairn::server::etcd {
namespace {

Status not_leader_status() {
    return {GrpcCode::unknown, "election: not leader"};
}

Status missing_leader_status() {
    return {GrpcCode::unknown, R"("leader" field must be provided)"};
}

Reply lock_failure(const Call& call, const Problem& problem) {
    return {lock_status_for(problem, call.context.caller)};
}

Awaitable<Reply> take_lock(Call& call, v3lockpb::LockRequest& request) {
    Candidacy candidacy{std::move(*request.mutable_name()),
                        request.lease(),
                        std::nullopt,
                        {GrpcCode::unknown, "mutex: session is expired"}};
    Acquired acquired = co_await acquire(call, std::move(candidacy));
    if (acquired.status.code != GrpcCode::ok) {
        co_return Reply{std::move(acquired.status)};
    }
    v3lockpb::LockResponse response;
    response.set_key(std::move(acquired.key));
    co_return success(call, acquired.revision, response);
}

Awaitable<Reply> release_lock(Call& call, const v3lockpb::UnlockRequest& request) {
    etcdserverpb::TxnRequest transaction;
    add_delete(request.key(), *transaction.mutable_success());
    const Result<EtcdWritten> written = co_await ask(call, write_of(std::move(transaction)));
    co_return written ? success(call, written->revision, v3lockpb::UnlockResponse())
                      : lock_failure(call, written.error());
}

Awaitable<Reply> campaign(Call& call, v3electionpb::CampaignRequest& request) {
    Candidacy candidacy{request.name(), request.lease(), std::move(*request.mutable_value()),
                        not_leader_status()};
    Acquired acquired = co_await acquire(call, std::move(candidacy));
    if (acquired.status.code != GrpcCode::ok) {
        co_return Reply{std::move(acquired.status)};
    }
    v3electionpb::CampaignResponse response;
    v3electionpb::LeaderKey& leader = *response.mutable_leader();
    leader.set_name(request.name());
    leader.set_key(std::move(acquired.key));
    leader.set_rev(acquired.create_revision);
    leader.set_lease(acquired.lease);
    co_return success(call, acquired.queued_revision, response);
}

Awaitable<Reply> proclaim(Call& call, v3electionpb::ProclaimRequest& request) {
    if (!request.has_leader()) {
        co_return Reply{missing_leader_status()};
    }
    const v3electionpb::LeaderKey& leader = request.leader();
    Result<fsm::LeaseId> lease = leader.lease();
    if (leader.lease() == 0) {
        lease = co_await grant_session(call);
    }
    if (!lease) {
        co_return lock_failure(call, lease.error());
    }
    etcdserverpb::TxnRequest transaction = if_created_at(leader.key(), leader.rev());
    etcdserverpb::PutRequest& change = add_put(leader.key(), *transaction.mutable_success());
    change.set_value(std::move(*request.mutable_value()));
    change.set_lease(*lease);
    const Result<EtcdWritten> written = co_await ask(call, write_of(std::move(transaction)));
    if (!written) {
        co_return lock_failure(call, written.error());
    }
    co_return written->has_succeeded()
        ? success(call, written->revision, v3electionpb::ProclaimResponse())
        : Reply{not_leader_status()};
}

// As in etcd, it is no error if the key is gone.
Awaitable<Reply> resign(Call& call, const v3electionpb::ResignRequest& request) {
    if (!request.has_leader()) {
        co_return Reply{missing_leader_status()};
    }
    const v3electionpb::LeaderKey& leader = request.leader();
    etcdserverpb::TxnRequest transaction = if_created_at(leader.key(), leader.rev());
    add_delete(leader.key(), *transaction.mutable_success());
    const Result<EtcdWritten> written = co_await ask(call, write_of(std::move(transaction)));
    co_return written ? success(call, written->revision, v3electionpb::ResignResponse())
                      : lock_failure(call, written.error());
}

Awaitable<Reply> election_leader(Call& call, const v3electionpb::LeaderRequest& request) {
    const auto ranges = std::make_shared<etcdserverpb::TxnRequest>();
    const std::string prefix = queue_prefix(request.name());
    const etcdserverpb::RangeRequest& first =
        add_first_of_queue(prefix, *ranges->mutable_success());
    Result<fsm::TxnReading> reading = co_await ask(call, ReadEtcd{ranges});
    if (!reading) {
        co_return lock_failure(call, reading.error());
    }
    std::vector<fsm::RangeItem>& items = reading->ranges.front().items;
    fsm::arrange(first, items);
    if (items.empty()) {
        co_return Reply{{GrpcCode::unknown, "election: no leader"}};
    }
    v3electionpb::LeaderResponse response;
    fsm::encode_key_value(items.front().name, items.front().value, *response.mutable_kv());
    co_return success(call, reading->revision, response);
}

}  // namespace

std::vector<Method> lock_methods() {
    // NOLINTBEGIN(google-build-using-namespace): every type is from there
    using namespace v3lockpb;
    using namespace v3electionpb;
    // NOLINTEND(google-build-using-namespace)
    constexpr MethodTraits change{.is_change = true};
    constexpr MethodTraits waiting_change{.is_change = true, .waits = true};
    return {
        unary_method<LockRequest, LockResponse, take_lock>("/v3lockpb.Lock/Lock", "/lock/lock",
                                                           waiting_change),
        unary_method<UnlockRequest, UnlockResponse, release_lock>("/v3lockpb.Lock/Unlock",
                                                                  "/lock/unlock", change),
        unary_method<CampaignRequest, CampaignResponse, campaign>(
            "/v3electionpb.Election/Campaign", "/election/campaign", waiting_change),
        unary_method<ProclaimRequest, ProclaimResponse, proclaim>("/v3electionpb.Election/Proclaim",
                                                                  "/election/proclaim", change),
        unary_method<ResignRequest, ResignResponse, resign>("/v3electionpb.Election/Resign",
                                                            "/election/resign", change),
        unary_method<LeaderRequest, LeaderResponse, election_leader>(
            "/v3electionpb.Election/Leader", "/election/leader"),
        {"/v3electionpb.Election/Observe", "/election/observe", LeaderRequest::default_instance(),
         LeaderResponse::default_instance(), nullptr, open_observe},
    };
}

}  // namespace cairn::server::etcd
