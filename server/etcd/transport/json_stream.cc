#include "server/etcd/transport/json_stream.h"

#include <optional>
#include <string>
#include <utility>

#include "server/etcd/transport/json_routes.h"

namespace cairn::server::etcd {
namespace {

class JsonStream final : public Stream, public std::enable_shared_from_this<JsonStream> {
 public:
    JsonStream(std::shared_ptr<Stream> inner, const Method& method, const Call& call)
        : method_(method),
          service_(call.service.shared_from_this()),
          inner_(std::move(inner)),
          charge_(Use::response, service_->open_account(call.context)) {
        inner_->on_ready = [this] { on_ready(); };
    }

    bool wants_request() const override { return inner_->wants_request(); }
    void take_request(std::string_view request) override { inner_->take_request(request); }
    void end_requests() override { inner_->end_requests(); }
    bool next(std::string& out) override;
    std::size_t rest_bytes() const override { return sent_pieces_; }
    std::optional<Status> end() const override {
        return failure_ || is_converting_ || converted_ ? failure_ : inner_->end();
    }
    void close() override {
        inner_->close();
        on_ready = nullptr;
        charge_.set(0);
    }

 private:
    void take_from_inner();
    static Task convert(std::shared_ptr<JsonStream> self, std::string message);

    const Method& method_;
    const std::shared_ptr<Service> service_;
    const std::shared_ptr<Stream> inner_;
    Charge charge_;                // of a large message, until the transport has taken it
    std::size_t sent_pieces_ = 0;  // of the response that has begun
    PiecePlace place_;             // of the one that is converted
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
    charge_.set(0);
    if (json.status.code != GrpcCode::ok) {
        failure_ = json.status;
        return false;
    }
    out += json.message;
    sent_pieces_ = place_.is_last ? 0 : sent_pieces_ + 1;
    return true;
}

void JsonStream::take_from_inner() {
    std::string message;
    if (!inner_->next(message)) {
        return;
    }
    place_ = {sent_pieces_, inner_->rest_bytes() == 0};
    if (message.size() <= small_conversion_bytes_max) {
        converted_ = format_json_response(method_, message, place_);
        return;
    }
    charge_.set(json_factor * message.size());
    is_converting_ = true;
    spawn(service_->executor(), convert(shared_from_this(), std::move(message)),
          "etcd JSON stream");
}

Task JsonStream::convert(std::shared_ptr<JsonStream> self, std::string message) {
    self->converted_ =
        co_await convert_response(*self->service_, self->method_, message, self->place_);
    self->is_converting_ = false;
    self->announce();
}

}  // namespace

std::shared_ptr<Stream> as_json_stream(std::shared_ptr<Stream> stream, const Method& method,
                                       const Call& call) {
    return std::make_shared<JsonStream>(std::move(stream), method, call);
}

}  // namespace cairn::server::etcd
