#include "server/etcd/transport/json_session.h"

#include <array>
#include <utility>

#include "server/base/append.h"
#include "server/base/clock.h"
#include "server/etcd/transport/grpc_session.h"
#include "server/etcd/transport/json_routes.h"
#include "server/etcd/transport/json_websocket.h"

namespace cairn::server::etcd {
namespace {

Status status_of_refusal(const HttpProblem& refusal) {
    switch (refusal.status) {
        case 413:
            return request_too_large_status();
        case 503:
            return overloaded_status();
        default:
            return {refusal.status == 408 ? GrpcCode::cancelled : GrpcCode::invalid_argument,
                    refusal.problem.detail};
    }
}

}  // namespace

void JsonSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket) {
    socket.keep_alive(gateway->options.websocket_idle_timeout_ms);
    const Executor executor = gateway->executor;
    auto session = std::make_shared<JsonSession>(std::move(gateway), std::move(socket));
    spawn(executor, run(std::move(session)), "etcd JSON session");
}

JsonSession::JsonSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : HttpConnection(std::move(gateway), std::move(socket)), stream_ready_(gateway_->executor) {}

void JsonSession::close() {
    HttpConnection::close();
    stream_ready_.notify();
    waiting_.is_client_gone = true;
    waiting_.notify();
}

void JsonSession::drain() {
    HttpConnection::drain();
    stream_ready_.notify();
    waiting_.notify();
}

void JsonSession::review_access() {
    stream_ready_.notify();
}

Task JsonSession::run(std::shared_ptr<JsonSession> self) {
    JsonSession& session = *self;
    RequestReader& reader = session.reader_;
    for (bool is_first = true; !session.exchange_.response.close; is_first = false) {
        const bool has_head = co_await reader.read_head();
        if (session.is_closed() || (!has_head && !reader.refusal())) {
            co_return;
        }
        if (is_first && reader.received().starts_with("PRI ")) {
            GrpcSession::start(session.gateway_, session.hand_over(), reader.received());
            co_return;
        }
        session.begin();
        if (has_head) {
            co_await session.answer();
        } else {
            session.fail(status_of_refusal(*reader.refusal()));
            session.exchange_.response.close = true;
        }
        if (session.exchange_.is_upgraded) {
            co_return;
        }
        reader.end_request();
        if (!session.exchange_.has_sent_head) {
            co_await session.send_response();
        }
        if (session.is_closed()) {
            co_return;
        }
        session.exchange_.response.close |= session.gateway_->draining;
    }
    co_await reader.linger();
}

void JsonSession::begin() {
    const RequestHead& head = reader_.head();
    const HttpRequest& http = head.request;
    exchange_ = {.target = std::string(http.target),
                 .method = route_json(http, context_),
                 .wants_body = http.method != "HEAD",
                 .understands_chunks = head.minor_version > 0,
                 .received_ns = system_clock().steady_ns()};
    // Until the body is read.
    exchange_.response.close = !head.keep_alive || head.has_body();
    add_cors_headers(http, gateway_->options.api.origins, exchange_.response);

    const std::optional<std::string_view> token = token_in(http.header("Authorization"));
    identify(token || !http.upgrade_websocket ? token : websocket_token_of(http));
    context_.room = {&response_charge_, json_factor};
    context_.timeout_ms = context_.waited_ms = 0;
    context_.receipt = {};
    waiting_ = {.watch_client = [this] { start_watching(); }};
}

Task JsonSession::answer() {
    using Purpose = ExcessConnections::Purpose;
    const std::optional<Problem> surplus =
        take_slot(context_, context_.route == health_path ? Purpose::monitoring : Purpose::refused);
    if (surplus) {
        fail({GrpcCode::unavailable, surplus->detail});
        co_return;
    }
    const HttpRequest& http = reader_.head().request;
    const bool wants_upgrade = http.upgrade_websocket;
    const IncomingCall incoming{
        .transport = *this,
        .gateway = *gateway_,
        .call = {*gateway_->service, context_, json_needs_leader(http), &waiting_},
        .method = exchange_.method,
        .deadline = deadline_after(json_timeout_of(http)),
        .json_request = &http,
        .json_response = &exchange_.response};
    co_await serve_call(incoming);
    stop_watching();
    exchange_.response.close |= wants_upgrade;  // the client may have sent frames
}

bool JsonSession::upgrade() {
    const HttpRequest& http = reader_.head().request;
    if (!http.upgrade_websocket) {
        return false;
    }
    if (reader_.has_more() || is_closed()) {
        fail({GrpcCode::invalid_argument,
              "A WebSocket client must wait for the response before it sends messages."});
        return true;
    }
    exchange_.response.status = 101;
    exchange_.is_upgraded = true;
    log(0);
    start_json_websocket(*gateway_, hand_over(), http, *exchange_.method, context_,
                         exchange_.response);
    return true;
}

JsonSession::Input JsonSession::examine_body() {
    const RequestHead& head = reader_.head();
    if (!exchange_.has_body) {
        const Caller& caller = context_.caller;
        const bool may_be_large = head.content_length.value_or(0) > strangers_request_bytes_max ||
                                  (head.chunked && caller.state() == Caller::State::unknown);
        if (may_be_large && !caller.is_admitted()) {
            return Input::needs_token;
        }
        reader_.set_body_bytes_max(caller.is_admitted()
                                       ? json_body_bytes_max(gateway_->service->options())
                                       : strangers_request_bytes_max);
        if (!reader_.take_arrived_body()) {
            return Input::incomplete;
        }
    }
    exchange_.response.close = !head.keep_alive;
    exchange_.received_ns = system_clock().steady_ns();
    context_.waited_ms = static_cast<int>(reader_.waited().count());
    return Input::complete;
}

Task JsonSession::receive_body() {
    exchange_.has_body = co_await reader_.read_body();
    if (!exchange_.has_body) {
        exchange_.body_failure = reader_.refusal()
                                     ? status_of_refusal(*reader_.refusal())
                                     : Status{GrpcCode::cancelled, "The body is incomplete."};
    }
}

void JsonSession::release_body() {
    exchange_.response.close |= reader_.has_more();
    reader_.end_request();
}

// The head waits for the first message, so that a stream that fails at once gets an error status.
Task JsonSession::serve_stream(std::shared_ptr<Stream> stream, std::vector<std::string> requests) {
    response_charge_.set(0);
    const auto close_stream = [](Stream* open) { open->close(); };
    const std::unique_ptr<Stream, decltype(close_stream)> closer(stream.get(), close_stream);
    stream->on_ready = [this] { stream_ready_.notify(); };
    exchange_.response.close |= reader_.has_more() || !exchange_.understands_chunks;
    start_watching();

    std::string chunks;
    std::optional<Status> status;
    for (std::size_t taken = 0; !status && !is_closed();) {
        while (taken < requests.size() && stream->wants_request()) {
            stream->take_request(std::exchange(requests[taken++], {}));
        }
        if (taken == requests.size()) {
            ++taken;
            stream->end_requests();
            reader_.end_request();
        }
        status = gather(*stream, chunks);
        if (!status && !chunks.empty()) {
            co_await send_chunks(std::exchange(chunks, {}));
        } else if (!status && !(taken < requests.size() && stream->wants_request())) {
            co_await stream_ready_.wait();
        }
    }
    stop_watching();
    if (!status || stream->rest_bytes() > 0) {
        close();  // the client sees that the body is incomplete
        co_return;
    }
    if (status->code != GrpcCode::ok) {
        if (!exchange_.has_sent_head && chunks.empty()) {
            fail(*status);
            co_return;
        }
        append_chunk(format_json_stream_error(*status), chunks);
    }
    chunks += exchange_.understands_chunks ? "0\r\n\r\n" : "";
    co_await send_chunks(chunks);
}

std::optional<Status> JsonSession::gather(Stream& stream, std::string& chunks) {
    constexpr int messages_max = 16;  // then others get their turn
    if (Status status = review_token(*gateway_->service, context_.caller);
        status.code != GrpcCode::ok) {
        return status;
    }
    if (gateway_->draining && exchange_.method->open != nullptr) {
        return stopped_status();
    }
    for (int i = 0; i < messages_max && chunks.size() < small_conversion_bytes_max; ++i) {
        std::string json;
        if (!stream.next(json)) {
            return stream.end();
        }
        append_chunk(json, chunks);
    }
    return std::nullopt;
}

void JsonSession::append_chunk(std::string_view json, std::string& chunks) const {
    if (exchange_.understands_chunks) {
        append_all(chunks, fmt::format("{:x}\r\n", json.size()), json, "\r\n");
    } else {
        chunks += json;
    }
}

void JsonSession::start_watching() {
    if (watch_number_ % 2 == 0) {
        spawn(gateway_->executor, watch_client(shared_from_this(), ++watch_number_), "etcd call");
    }
}

void JsonSession::stop_watching() {
    if (watch_number_ % 2 == 1) {
        ++watch_number_;
        socket_.cancel();
    }
}

// Notices when the client of a stream disconnects. A request that it sends before the stream has
// ended is dropped, and the connection ends with the stream.
Task JsonSession::watch_client(std::shared_ptr<JsonSession> self, std::uint64_t watch_number) {
    constexpr std::size_t ignored_bytes_max = 64 * 1024;
    std::array<char, 256> ignored;
    for (std::size_t total = 0; self->watch_number_ == watch_number;) {
        auto [error] = co_await self->socket_.async_wait(Socket::wait_read, as_value);
        if (self->watch_number_ != watch_number) {
            co_return;
        }
        while (!error && total <= ignored_bytes_max) {
            total += self->socket_.read_some(net::buffer(ignored), error);
        }
        self->exchange_.response.close |= total > 0;
        if (error != net::error::would_block) {
            self->close();
            co_return;
        }
    }
}

void JsonSession::fail(Status status) {
    exchange_.code = status.code;
    set_json_error(status, exchange_.response);
}

Task JsonSession::send_chunks(std::string_view chunks) {
    std::string head;
    if (!std::exchange(exchange_.has_sent_head, true)) {
        HttpResponse& response = exchange_.response;
        log(0);
        response.is_chunked = exchange_.understands_chunks;
        if (response.is_chunked) {
            response.add_header("Content-Type", response.content_type);
            append_head(response, head);
        } else {
            append_endless_head(response, false, head);
        }
    }
    co_await send(head, chunks);
}

Task JsonSession::send_response() {
    HttpResponse& response = exchange_.response;
    response.close |= !socket_.slot().is_taken() || gateway_->is_draining();
    log(exchange_.wants_body ? response.body.size() : 0);
    std::string head;
    append_head(response, head);
    const std::string body = std::move(response.body);
    const std::string_view sent = exchange_.wants_body ? body : std::string_view();
    co_await send(head, sent);
}

void JsonSession::log(std::size_t bytes) {
    log_call(*this, context_,
             {exchange_.target, exchange_.code, exchange_.response.status, bytes,
              exchange_.received_ns});
}

Task JsonSession::send(std::string_view head, std::string_view body) {
    charge_response(body.size());
    const bool is_sent = co_await write(head, body);
    response_charge_.set(0);
    if (!is_sent) {
        close();
    }
}

}  // namespace cairn::server::etcd
