#include "server/etcd/json_stream.h"

#include <optional>
#include <string>
#include <utility>

#include "server/etcd/json_routes.h"
#include "server/gateway/message_memory.h"

namespace cairn::server::etcd {
namespace {

class JsonStream final : public Stream, public std::enable_shared_from_this<JsonStream> {
 public:
    JsonStream(const Method& method, const Call& call, Connection& connection, StreamCounts counts)
        : method_(method),
          gateway_(connection.gateway().shared_from_this()),
          user_(call.context.user()),
          counts_(std::move(counts)),
          inner_(method.open(call, gateway_->service)),
          memory_(std::in_place, connection, user_) {
        inner_->on_ready = [this] { on_ready(); };
    }

    bool wants_request() const override { return inner_->wants_request(); }
    void take_request(std::string_view request) override { inner_->take_request(request); }
    void end_requests() override { inner_->end_requests(); }
    bool next(std::string& out) override;
    std::optional<Status> end() const override {
        return failure_ || is_converting_ || converted_ ? failure_ : inner_->end();
    }
    void close() override {
        inner_->close();
        on_ready = nullptr;
        memory_.reset();
    }

 private:
    void take_from_inner();
    static Task convert(std::shared_ptr<JsonStream> self, std::string message);

    const Method& method_;
    const std::shared_ptr<GatewayState> gateway_;
    const User user_;
    const StreamCounts counts_;
    const std::shared_ptr<Stream> inner_;
    // These two count a large message until the transport has taken it.
    std::optional<MessageMemory> memory_;
    SharedCount::Hold overdraft_;
    bool is_converting_ = false;
    std::optional<Reply> converted_;
    std::optional<Status> failure_;
};

bool JsonStream::next(std::string& out) {
    if (!failure_ && !is_converting_ && !converted_) {
        take_from_inner();
    }
    if (!converted_) {
        return false;
    }
    const Reply json = *std::exchange(converted_, std::nullopt);
    memory_->hold(0);
    overdraft_ = nullptr;
    if (json.status.code != GrpcCode::ok) {
        failure_ = json.status;
        return false;
    }
    out += json.message;
    return true;
}

void JsonStream::take_from_inner() {
    std::string message;
    if (!inner_->next(message)) {
        return;
    }
    if (message.size() <= small_conversion_bytes_max) {
        converted_ = format_json_response(method_, message);
        return;
    }
    if (const std::size_t bytes = json_factor * message.size(); !memory_->hold(bytes)) {
        overdraft_ = counts_.overdraw(*gateway_, user_, bytes);
        if (!overdraft_) {
            converted_ = Reply{{GrpcCode::unavailable, std::string(too_much_buffered)}};
            return;
        }
    }
    is_converting_ = true;
    spawn(gateway_->executor, convert(shared_from_this(), std::move(message)), "etcd JSON stream");
}

Task JsonStream::convert(std::shared_ptr<JsonStream> self, std::string message) {
    self->converted_ = co_await convert_response(*self->gateway_->service, self->method_, message);
    self->is_converting_ = false;
    if (self->on_ready) {
        self->on_ready();
    }
}

}  // namespace

std::shared_ptr<Stream> open_json_stream(const Method& method, const Call& call,
                                         Connection& connection, StreamCounts counts) {
    return std::make_shared<JsonStream>(method, call, connection, std::move(counts));
}

}  // namespace cairn::server::etcd
