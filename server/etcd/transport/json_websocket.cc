#include "server/etcd/transport/json_websocket.h"

#include <string>
#include <utility>
#include <vector>

#include "server/connections/http/allowed_origins.h"
#include "server/connections/streams/websocket_session.h"
#include "server/etcd/transport/json_routes.h"
#include "server/etcd/transport/json_stream.h"

namespace cairn::server::etcd {
namespace {

constexpr std::string_view token_subprotocol = "Bearer";

// The last message of a stream that fails is its error, as over HTTP.
class MethodSource final : public StreamSource {
 public:
    MethodSource(GatewayState& gateway, const Method& method, Context context, bool needs_leader)
        : gateway_(gateway),
          method_(method),
          context_(std::move(context)),
          needs_leader_(needs_leader) {
        context_.room.charge = nullptr;
    }
    ~MethodSource() override { detach(); }
    MethodSource(const MethodSource&) = delete;
    MethodSource& operator=(const MethodSource&) = delete;

    std::optional<Outgoing> take() override;
    std::optional<CloseReason> end_reason() const override { return end_reason_; }
    Awaitable<std::optional<CloseReason>> receive(std::shared_ptr<void> owner,
                                                  std::string_view message, bool is_text) override;
    std::size_t message_bytes_max() const override {
        return gateway_.options.websocket_message_bytes_max;
    }
    bool is_full() const override { return taken_ < requests_.size(); }
    void detach() override;

 private:
    void pass_requests();
    std::optional<Outgoing> end(const Status& status);
    Outgoing outgoing(std::string line, bool is_last = true);

    GatewayState& gateway_;
    const Method& method_;
    Context context_;
    const bool needs_leader_;
    std::shared_ptr<Stream> stream_;     // from the first message on
    std::vector<std::string> requests_;  // of the last message
    std::size_t taken_ = 0;
    Status failure_;  // of a message from the client
    std::optional<CloseReason> end_reason_;
    bool is_detached_ = false;
};

Awaitable<std::optional<CloseReason>> MethodSource::receive(std::shared_ptr<void> /*owner*/,
                                                            std::string_view message,
                                                            bool /*is_text*/) {
    JsonRequests requests = co_await convert_requests(*gateway_.service, method_, message);
    if (is_detached_ || failure_.code != GrpcCode::ok) {
        co_return std::nullopt;
    }
    failure_ = std::move(requests.status);
    requests_ = std::move(requests.messages);
    taken_ = 0;
    if (!stream_) {
        const Call call{*gateway_.service, context_, needs_leader_};
        stream_ = as_json_stream(method_.open(call), method_, call);
        stream_->on_ready = [this] { on_ready(); };
    }
    pass_requests();
    on_ready();
    co_return std::nullopt;
}

void MethodSource::pass_requests() {
    while (is_full() && stream_->wants_request()) {
        stream_->take_request(std::exchange(requests_[taken_++], {}));
    }
}

std::optional<Outgoing> MethodSource::take() {
    if (is_detached_) {
        return std::nullopt;
    }
    if (const Status status = review_token(*gateway_.service, context_.caller);
        status.code != GrpcCode::ok) {
        return end(status);
    }
    if (!stream_) {
        return std::nullopt;
    }
    pass_requests();
    if (std::string line; stream_->next(line)) {
        return outgoing(std::move(line), stream_->rest_bytes() == 0);
    }
    if (failure_.code != GrpcCode::ok && stream_->rest_bytes() == 0) {
        return end(failure_);
    }
    const std::optional<Status> status = stream_->end();
    return status ? end(*status) : std::nullopt;
}

std::optional<Outgoing> MethodSource::end(const Status& status) {
    constexpr std::uint16_t normal_closure = 1000;
    const bool is_in_message = stream_ && stream_->rest_bytes() > 0;
    detach();
    if (is_in_message) {
        end_reason_ = CloseReason{close_code::try_again_later, "the last message is incomplete"};
        return std::nullopt;
    }
    if (status.code == GrpcCode::ok) {
        end_reason_ = CloseReason{normal_closure, {}};
        return std::nullopt;
    }
    const bool may_pass =
        status.code == GrpcCode::unavailable || status.code == GrpcCode::resource_exhausted;
    end_reason_ = CloseReason{may_pass ? close_code::try_again_later : close_code::policy,
                              "the last message has the error"};
    return outgoing(format_json_stream_error(status));
}

Outgoing MethodSource::outgoing(std::string line, bool is_last) {
    line.resize(line.size() - (is_last ? 1 : 0));  // the newline
    SharedMessage message = charged_message(std::make_shared<const std::string>(std::move(line)),
                                            gateway_.service->open_account(context_));
    const std::string_view whole = *message;
    return {{}, whole, std::move(message), is_last};
}

void MethodSource::detach() {
    is_detached_ = true;
    requests_.clear();
    if (stream_) {
        std::exchange(stream_, nullptr)->close();
    }
}

}  // namespace

std::optional<std::string_view> websocket_token_of(const HttpRequest& http) {
    const std::vector<std::string_view> offered = http.elements("Sec-WebSocket-Protocol");
    if (offered.size() >= 2 && offered[0] == token_subprotocol) {
        return token_in(offered[1]);
    }
    // A browser sends its cookies for any page, so they count only for programs and this origin.
    if (origin_allowed(http, {})) {
        for (std::string_view cookie : http.elements("Cookie", ';')) {
            if (take_part(cookie, '=') == "token") {
                return token_in(cookie);
            }
        }
    }
    return std::nullopt;
}

void start_json_websocket(GatewayState& gateway, ClientSocket socket, const HttpRequest& http,
                          const Method& method, const Context& context, HttpResponse& response) {
    const std::vector<std::string_view> offered = http.elements("Sec-WebSocket-Protocol");
    if (!offered.empty() && offered[0] == token_subprotocol) {
        response.add_header("Sec-WebSocket-Protocol", token_subprotocol);
    }
    start_websocket(
        gateway.shared_from_this(), std::move(socket), http.header("Sec-WebSocket-Key"), response,
        true, std::make_unique<MethodSource>(gateway, method, context, json_needs_leader(http)));
}

}  // namespace cairn::server::etcd
