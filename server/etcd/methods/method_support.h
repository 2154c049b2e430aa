// What the methods of the etcd API have in common: reading a request, calling the service, and the
// parts of a response. Internal to them, on the gateway thread.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "server/etcd/methods/methods.h"
#include "server/service/cluster_calls.h"
#include "server/service/etcd_calls.h"

namespace cairn::server::etcd {

// Like the other status_for(), which can't know that a caller has sent no token at all.
Status status_for(const Problem& problem, const Caller& caller);

// For any thread. Unknown fields are kept.
Status parse(std::string_view bytes, std::size_t bytes_max, google::protobuf::Message& request);
void set_header(const StoreView& view, fsm::Index revision, etcdserverpb::ResponseHeader& header);

Awaitable<Status> parse_on_worker(Call& call, std::string_view bytes,
                                  google::protobuf::Message& request);

// Parses a Request, and passes it to `serve`.
template <class Request, auto serve>
Awaitable<Reply> parse_and_serve(Call& call, std::string_view bytes) {
    Request request;
    Status status;
    if (bytes.size() > Worker::small_request_bytes_max) {
        status = co_await parse_on_worker(call, bytes, request);
    } else {
        status = parse(bytes, request_bytes_max(call.service.options()), request);
    }
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    co_return co_await serve(call, request);
}

template <class Request, class Response>
Method unary_method(std::string_view grpc_path, std::string_view json_path,
                    decltype(Method::call) call, MethodTraits traits = {}) {
    return {grpc_path, json_path, Request::default_instance(), Response::default_instance(), call,
            nullptr,   traits};
}

// The same for a function that takes the parsed request.
template <class Request, class Response, auto serve>
Method unary_method(std::string_view grpc_path, std::string_view json_path,
                    MethodTraits traits = {}) {
    return unary_method<Request, Response>(grpc_path, json_path, parse_and_serve<Request, serve>,
                                           traits);
}

// Of a transaction that only reads, or of its only range.
Consistency consistency_of(const Call& call, const etcdserverpb::TxnRequest& request);

// Asks the cluster if this node doesn't know the caller's token, which may be new. None: the call
// can go on.
Awaitable<std::optional<Problem>> confirm_caller(Service& service, Context& context);

template <class ServiceCall>
Awaitable<ResultOf<ServiceCall>> confirm_and_call(const Call& call, ServiceCall request) {
    std::optional<Problem> problem = co_await confirm_caller(call.service, call.context);
    if (problem) {
        co_return std::move(*problem);
    }
    co_return co_await call.service.call(call.context, std::move(request));
}

// Service::call(), for a caller in any state. A known caller saves two coroutine frames.
template <class ServiceCall>
Awaitable<ResultOf<ServiceCall>> ask(const Call& call, ServiceCall request) {
    return call.context.caller.needs_confirmation()
               ? confirm_and_call(call, std::move(request))
               : call.service.call(call.context, std::move(request));
}

inline Reply failure(const Call& call, const Problem& problem) {
    return {status_for(problem, call.context.caller)};
}

template <class Response>
Reply success(const Call& call, fsm::Index revision, Response&& response) {
    set_header(call.service.view(call.context), revision, *response.mutable_header());
    return {.message = response.SerializeAsString()};
}

// What a stream keeps of its call, for its own calls to the service.
Context stream_context(const Call& call);

// The base of the streams that methods open.
class MethodStream : public Stream {
 public:
    explicit MethodStream(const Call& call)
        : service_(call.service.shared_from_this()),
          context_(stream_context(call)),
          call_{*service_, context_, call.needs_leader} {}

    std::optional<Status> end() const override { return end_; }
    void close() override {
        on_ready = nullptr;
        finish({});
    }

 protected:
    // Ends the stream. The first status counts.
    void finish(Status status) {
        end_ = end_ ? end_ : std::move(status);
        release();
        announce();
    }
    // Frees the stream's memory and ends its waits. It can be called more than once.
    virtual void release() {}

    const std::shared_ptr<Service> service_;
    Context context_;
    const Call call_;
    std::optional<Status> end_;
};

// The methods, by their files.

Awaitable<Reply> range(Call& call, etcdserverpb::RangeRequest& request);
Awaitable<Reply> put(Call& call, std::string_view bytes);
Awaitable<Reply> delete_range(Call& call, std::string_view bytes);
Awaitable<Reply> txn(Call& call, std::string_view bytes);
Awaitable<Reply> compact(Call& call, const etcdserverpb::CompactionRequest& request);

Awaitable<Reply> grant_lease(Call& call, const etcdserverpb::LeaseGrantRequest& request);
Awaitable<Reply> revoke_lease(Call& call, const etcdserverpb::LeaseRevokeRequest& request);
Awaitable<Reply> lease_time_to_live(Call& call,
                                    const etcdserverpb::LeaseTimeToLiveRequest& request);
Awaitable<Reply> list_leases(Call& call, const etcdserverpb::LeaseLeasesRequest& request);

Awaitable<Reply> member_list(Call& call, const etcdserverpb::MemberListRequest& request);
Awaitable<Reply> node_status(Call& call, const etcdserverpb::StatusRequest& request);
Awaitable<Reply> alarm(Call& call, const etcdserverpb::AlarmRequest& request);
Awaitable<Reply> defragment(Call& call, const etcdserverpb::DefragmentRequest& request);

std::shared_ptr<Stream> open_snapshot(const Call& call);

Awaitable<Reply> check_serving(Call& call, const etcdserverpb::HealthCheckRequest& request);
std::shared_ptr<Stream> open_serving_watch(const Call& call);

std::shared_ptr<Stream> open_keep_alive(const Call& call);
std::shared_ptr<Stream> open_range_stream(const Call& call);
std::shared_ptr<Stream> open_watch(const Call& call);

std::vector<Method> lock_methods();
std::vector<Method> auth_methods();

}  // namespace cairn::server::etcd
