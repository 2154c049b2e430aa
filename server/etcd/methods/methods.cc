#include "server/etcd/methods/methods.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "server/connections/client_protobuf.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

template <class Request, class Response>
Method stream_method(std::string_view grpc_path, std::string_view json_path,
                     decltype(Method::open) open, MethodTraits traits = {}) {
    return {
        grpc_path, json_path, Request::default_instance(), Response::default_instance(), nullptr,
        open,      traits};
}

std::vector<Method> list_methods() {
    using namespace etcdserverpb;  // NOLINT(google-build-using-namespace): every type is from there
    constexpr MethodTraits change{.is_change = true};
    std::vector<Method> all = {
        unary_method<RangeRequest, RangeResponse, range>("/etcdserverpb.KV/Range", "/kv/range"),
        stream_method<RangeRequest, RangeStreamResponse>("/etcdserverpb.KV/RangeStream", "",
                                                         open_range_stream),
        unary_method<PutRequest, PutResponse>("/etcdserverpb.KV/Put", "/kv/put", put, change),
        unary_method<TxnRequest, TxnResponse>("/etcdserverpb.KV/Txn", "/kv/txn", txn, change),
        unary_method<DeleteRangeRequest, DeleteRangeResponse>(
            "/etcdserverpb.KV/DeleteRange", "/kv/deleterange", delete_range, change),
        unary_method<CompactionRequest, CompactionResponse, compact>("/etcdserverpb.KV/Compact",
                                                                     "/kv/compaction", change),
        stream_method<WatchRequest, WatchResponse>("/etcdserverpb.Watch/Watch", "/watch",
                                                   open_watch),
        unary_method<LeaseGrantRequest, LeaseGrantResponse, grant_lease>(
            "/etcdserverpb.Lease/LeaseGrant", "/lease/grant", change),
        stream_method<LeaseKeepAliveRequest, LeaseKeepAliveResponse>(
            "/etcdserverpb.Lease/LeaseKeepAlive", "/lease/keepalive", open_keep_alive),
        unary_method<MemberListRequest, MemberListResponse, member_list>(
            "/etcdserverpb.Cluster/MemberList", "/cluster/member/list"),
        unary_method<StatusRequest, StatusResponse, node_status>("/etcdserverpb.Maintenance/Status",
                                                                 "/maintenance/status"),
        unary_method<AlarmRequest, AlarmResponse, alarm>("/etcdserverpb.Maintenance/Alarm",
                                                         "/maintenance/alarm"),
        unary_method<DefragmentRequest, DefragmentResponse, defragment>(
            "/etcdserverpb.Maintenance/Defragment", "/maintenance/defragment"),
        stream_method<SnapshotRequest, SnapshotResponse>("/etcdserverpb.Maintenance/Snapshot",
                                                         "/maintenance/snapshot", open_snapshot),
        unary_method<HealthCheckRequest, HealthCheckResponse, check_serving>(
            "/grpc.health.v1.Health/Check", ""),
        stream_method<HealthCheckRequest, HealthCheckResponse>(
            "/grpc.health.v1.Health/Watch", "", open_serving_watch, {.is_open_to_all = true})};
    for (const std::string_view path : {"/lease/revoke", "/kv/lease/revoke"}) {
        all.push_back(unary_method<LeaseRevokeRequest, LeaseRevokeResponse, revoke_lease>(
            "/etcdserverpb.Lease/LeaseRevoke", path, change));
    }
    for (const std::string_view path : {"/lease/timetolive", "/kv/lease/timetolive"}) {
        all.push_back(
            unary_method<LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, lease_time_to_live>(
                "/etcdserverpb.Lease/LeaseTimeToLive", path));
    }
    for (const std::string_view path : {"/lease/leases", "/kv/lease/leases"}) {
        all.push_back(unary_method<LeaseLeasesRequest, LeaseLeasesResponse, list_leases>(
            "/etcdserverpb.Lease/LeaseLeases", path));
    }
    std::ranges::copy(lock_methods(), std::back_inserter(all));
    std::ranges::copy(auth_methods(), std::back_inserter(all));
    return all;
}

}  // namespace

std::span<const Method> methods() {
    static const std::vector<Method> all = list_methods();
    return all;
}

std::size_t request_bytes_max(const ServiceOptions& options) {
    constexpr std::size_t etcd_default_bytes = 1536 * 1024;
    return std::max(etcd_default_bytes, options.max_value_bytes) + 2 * fsm::any_name_bytes_max;
}

Status parse(std::string_view bytes, std::size_t bytes_max, google::protobuf::Message& request) {
    if (bytes.size() > bytes_max) {
        return status_for({.reason = Reason::body_too_large});
    }
    const ProtobufFault fault = parse_client_protobuf(bytes, request);
    if (fault == ProtobufFault::too_many_fields) {
        return status_for({.reason = Reason::body_too_large});
    }
    if (fault == ProtobufFault::malformed) {
        return {GrpcCode::internal, "grpc: error unmarshalling request: it is no " +
                                        std::string(request.GetTypeName())};
    }
    return {};
}

Awaitable<Status> parse_on_worker(Call& call, std::string_view bytes,
                                  google::protobuf::Message& request) {
    const std::size_t bytes_max = request_bytes_max(call.service.options());
    return call.service.worker().run(
        true, [bytes, bytes_max, &request] { return parse(bytes, bytes_max, request); });
}

void set_header(const StoreView& view, fsm::Index revision, etcdserverpb::ResponseHeader& header) {
    header.set_cluster_id(view.cluster_id);
    header.set_member_id(view.node);
    // Kubernetes takes 0 for an error.
    header.set_revision(static_cast<std::int64_t>(std::max<fsm::Index>(revision, 1)));
    header.set_raft_term(view.term.load(std::memory_order_relaxed));
}

Awaitable<std::optional<Problem>> confirm_caller(Service& service, Context& context) {
    if (!context.caller.needs_confirmation()) {
        co_return std::nullopt;
    }
    context.receipt = {};
    std::optional<Problem> problem = co_await service.confirm(context);
    if (problem) {
        std::optional<Problem> unaudited =
            co_await service.settle(context, {}, end_of(problem->reason), false);
        context.receipt.discard_preparation(problem->reason);
        problem = unaudited ? std::move(unaudited) : std::move(problem);
    }
    co_return problem;
}

Context stream_context(const Call& call) {
    Context context = call.context;
    context.timeout_ms = 0;  // the call's is for the whole stream
    context.room = {};
    return context;
}

}  // namespace cairn::server::etcd
