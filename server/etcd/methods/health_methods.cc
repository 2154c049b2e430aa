// The service grpc.health.v1.Health. As in etcd, a node serves for as long as it runs: a liveness
// probe must not restart it because the cluster has no leader.
#include <memory>
#include <string>
#include <utility>

#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

using etcdserverpb::HealthCheckResponse;

// Only the empty name, which means the whole server, is known.
std::string serving_response(const Service& service,
                             const etcdserverpb::HealthCheckRequest& request) {
    HealthCheckResponse response;
    response.set_status(!request.service().empty() ? HealthCheckResponse::SERVICE_UNKNOWN
                        : service.is_draining()    ? HealthCheckResponse::NOT_SERVING
                                                   : HealthCheckResponse::SERVING);
    return response.SerializeAsString();
}

// Sends one response. The transport ends the stream when the node shuts down.
class ServingWatch final : public MethodStream {
 public:
    using MethodStream::MethodStream;

    bool wants_request() const override { return !has_request_; }
    void take_request(std::string_view bytes) override {
        constexpr std::size_t bytes_max = 4096;
        has_request_ = true;
        etcdserverpb::HealthCheckRequest request;
        if (Status status = parse(bytes, bytes_max, request); status.code != GrpcCode::ok) {
            finish(std::move(status));
        } else {
            response_ = serving_response(*service_, request);
            announce();
        }
    }
    void end_requests() override {
        if (!has_request_) {
            finish({GrpcCode::invalid_argument, "The request is incomplete."});
        }
    }
    bool next(std::string& out) override {
        const std::string response = std::exchange(response_, {});
        out += response;
        return !response.empty();
    }

 private:
    bool has_request_ = false;
    std::string response_;  // until it is sent
};

}  // namespace

Awaitable<Reply> check_serving(Call& call, const etcdserverpb::HealthCheckRequest& request) {
    if (!request.service().empty()) {
        co_return Reply{{GrpcCode::not_found, "unknown service"}};
    }
    co_return Reply{.message = serving_response(call.service, request)};
}

std::shared_ptr<Stream> open_serving_watch(const Call& call) {
    return std::make_shared<ServingWatch>(call);
}

}  // namespace cairn::server::etcd
