// The service Lease, but for its stream.
#include <algorithm>
#include <utility>
#include <vector>

#include "fsm/serialize.h"
#include "server/base/random_number.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {

Awaitable<Reply> grant_lease(Call& call, const etcdserverpb::LeaseGrantRequest& request) {
    etcdserverpb::LeaseGrantResponse response;
    // Positive, and always with 16 digits, as etcd's are.
    const auto chosen = static_cast<fsm::LeaseId>(random_number() >> 1U | std::uint64_t{1} << 62U);
    response.set_id(request.id() != 0 ? request.id() : chosen);
    WriteEtcd write;
    write.command->mutable_etcd()->mutable_grant_lease()->set_id(response.id());
    write.command->mutable_etcd()->mutable_grant_lease()->set_ttl_s(request.ttl());
    const Result<EtcdWritten> written = co_await ask(call, std::move(write));
    if (!written) {
        co_return failure(call, written.error());
    }
    response.set_ttl(written->ttl_s);
    co_return success(call, written->revision, response);
}

Awaitable<Reply> revoke_lease(Call& call, const etcdserverpb::LeaseRevokeRequest& request) {
    WriteEtcd write;
    write.command->mutable_etcd()->set_revoke_lease(request.id());
    const Result<EtcdWritten> written = co_await ask(call, std::move(write));
    co_return written ? success(call, written->revision, etcdserverpb::LeaseRevokeResponse())
                      : failure(call, written.error());
}

Awaitable<Reply> lease_time_to_live(Call& call,
                                    const etcdserverpb::LeaseTimeToLiveRequest& request) {
    Result<GetLease::Answer> lease = co_await ask(call, GetLease{request.id(), request.keys()});
    if (!lease) {
        co_return failure(call, lease.error());
    }
    const auto render = [&] {
        etcdserverpb::LeaseTimeToLiveResponse response;
        response.set_id(request.id());
        response.set_ttl(lease->exists ? lease->left_s : -1);
        response.set_grantedttl(lease->granted_ttl_s);
        for (std::string& name : std::exchange(lease->names, {})) {
            response.add_keys(std::move(name));
        }
        return success(call, call.context.receipt.served->revision, response);
    };
    constexpr std::size_t few_names_max = 2'500;
    co_return co_await call.service.worker().run(lease->names.size() > few_names_max, render);
}

Awaitable<Reply> list_leases(Call& call, const etcdserverpb::LeaseLeasesRequest& /*request*/) {
    std::vector<ListLeases::Lease> leases;
    std::string after;
    do {
        Result<ListLeases::Answer> page = co_await ask(call, ListLeases{std::move(after)});
        if (!page) {
            co_return failure(call, page.error());
        }
        leases.insert(leases.end(), page->leases.begin(), page->leases.end());
        after = std::move(page->next);
    } while (!after.empty());
    const auto render = [&] {
        std::ranges::sort(leases);
        Reply reply = success(call, call.context.receipt.served->revision,
                              etcdserverpb::LeaseLeasesResponse());
        etcdserverpb::LeaseLeasesResponse one;  // messages can be joined
        one.add_leases();
        for (const ListLeases::Lease& lease : leases) {
            one.mutable_leases(0)->set_id(lease.id);
            fsm::append_serialized(one, reply.message);
        }
        return reply;
    };
    constexpr std::size_t few_leases_max = 2'500;
    co_return co_await call.service.worker().run(leases.size() > few_leases_max, render);
}

}  // namespace cairn::server::etcd
