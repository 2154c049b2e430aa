#include "server/etcd/transport/json_session.h"

#include <algorithm>
#include <array>
#include <utility>

#include "server/base/append.h"
#include "server/base/clock.h"
#include "server/etcd/transport/grpc_session.h"
#include "server/etcd/transport/json_routes.h"
#include "server/etcd/transport/json_stream.h"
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
            co_await session.respond();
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
                 .needs_leader = json_needs_leader(http),
                 .wants_body = http.method != "HEAD",
                 .understands_chunks = head.minor_version > 0,
                 .received_ns = system_clock().steady_ns(),
                 .deadline = deadline_after(json_timeout_of(http))};
    // Until the body is read.
    exchange_.response.close = !head.keep_alive || head.has_body();
    add_cors_headers(http, gateway_->options.api.origins, exchange_.response);

    const std::optional<std::string_view> token = token_in(http.header("Authorization"));
    identify(token || !http.upgrade_websocket ? token : websocket_token_of(http));
    context_.room = {&response_charge_, json_factor};
    context_.timeout_ms = context_.waited_ms = 0;
    context_.receipt = {};
    waiting_ = {gateway_->service, exchange_.deadline};
}

Task JsonSession::respond() {
    const std::optional<Problem> surplus = take_slot(context_, [this] {
        return context_.route == health_path ? ExcessConnections::Purpose::monitoring
                                             : ExcessConnections::Purpose::refused;
    });
    if (surplus) {
        fail({GrpcCode::unavailable, surplus->detail});
        co_return;
    }
    const HttpRequest& http = reader_.head().request;
    const std::optional<GrpcCode> code = co_await answer_without_method(
        *gateway_, http, exchange_.method, context_, exchange_.response);
    if (code) {
        exchange_.code = *code;
    } else if (http.upgrade_websocket) {
        co_await upgrade();
    } else {
        JsonRequests requests = co_await read_requests();
        if (requests.status.code == GrpcCode::ok &&
            !apply_deadline(exchange_.deadline, *gateway_->service, context_)) {
            requests.status = deadline_status();
        }
        if (requests.status.code != GrpcCode::ok) {
            fail(co_await settle_failure(*gateway_->service, context_, *exchange_.method,
                                         std::move(requests.status)));
        } else if (exchange_.method->open != nullptr) {
            const Call call{*gateway_->service, context_, exchange_.needs_leader};
            co_await serve_stream(exchange_.method->open(call, gateway_->service),
                                  std::move(requests.messages));
        } else {
            co_await call_method(requests.messages.front());
        }
    }
}

Task JsonSession::upgrade() {
    Status status = co_await require_token(*gateway_->service, context_);
    if (status.code == GrpcCode::ok && reader_.has_more()) {
        status = {GrpcCode::invalid_argument,
                  "A WebSocket client must wait for the response before it sends messages."};
    }
    if (status.code != GrpcCode::ok || is_closed()) {
        fail(status);
        exchange_.response.close = true;
        co_return;
    }
    exchange_.response.status = 101;
    exchange_.is_upgraded = true;
    log(0);
    start_json_websocket(*gateway_, hand_over(), reader_.head().request, *exchange_.method,
                         context_, exchange_.response);
}

Awaitable<JsonRequests> JsonSession::read_requests() {
    Service& service = *gateway_->service;
    const Method& method = *exchange_.method;
    const RequestHead& head = reader_.head();
    const bool may_be_large = head.content_length.value_or(0) > strangers_request_bytes_max ||
                              (head.chunked && context_.caller.state() == Caller::State::unknown);
    if (method.open != nullptr || may_be_large) {
        Status status = co_await require_token(service, context_);
        if (status.code != GrpcCode::ok) {
            co_return JsonRequests{std::move(status)};
        }
    }
    reader_.set_body_bytes_max(context_.caller.is_admitted()
                                   ? json_body_bytes_max(service.options())
                                   : strangers_request_bytes_max);
    bool is_ready = true;
    if (!reader_.take_arrived_body()) {
        is_ready = co_await reader_.read_body();
    }
    exchange_.response.close = !is_ready || !head.keep_alive;
    exchange_.received_ns = system_clock().steady_ns();
    const std::string_view body = head.request.body;
    if (is_ready && body.size() > small_buffer_bytes_max) {
        is_ready = co_await reader_.wait_for_node();
    }
    if (!is_ready) {
        co_return JsonRequests{reader_.refusal()
                                   ? status_of_refusal(*reader_.refusal())
                                   : Status{GrpcCode::cancelled, "The body is incomplete."}};
    }
    context_.waited_ms = static_cast<int>(reader_.waited().count());
    co_return co_await convert_requests(service, method, body);
}

Task JsonSession::call_method(std::string_view request) {
    Service& service = *gateway_->service;
    const Method& method = *exchange_.method;
    Call call{service, context_, exchange_.needs_leader, &waiting_};
    const std::uint64_t unwatched_number = stream_number_;
    waiting_.watch_client = [this] {
        spawn(gateway_->executor, watch_client(shared_from_this(), ++stream_number_), "etcd call");
    };
    Reply reply =
        co_await (method.waits ? call_waiting_method(call, request) : method.call(call, request));
    if (stream_number_ != unwatched_number) {
        ++stream_number_;
        socket_.cancel();
    }
    if (reply.status.code != GrpcCode::ok) {
        fail(co_await settle_failure(service, context_, method, std::move(reply.status)));
        co_return;
    }
    if (reply.stream) {
        response_charge_.set(0);
        co_return co_await serve_stream(std::move(reply.stream), {});
    }
    if (!charge_response(json_factor * reply.message.size()) && !is_result_of_write(context_)) {
        fail(overloaded_status());
        co_return;
    }
    reply = co_await convert_response(service, method, reply.message);
    if (reply.status.code != GrpcCode::ok) {
        fail(reply.status);
        co_return;
    }
    exchange_.response.body = std::move(reply.message);
}

Awaitable<Reply> JsonSession::call_waiting_method(Call& call, std::string_view request) {
    exchange_.response.close |= reader_.has_more();
    reader_.end_request();  // other large writes would wait as long as this call
    Charge charge(Use::watch, account());
    if (!charge.try_set(call_charge_bytes + 2 * request.size())) {
        co_return Reply{overloaded_status()};
    }
    waiting_.watch_client();
    co_return co_await exchange_.method->call(call, request);
}

// The head waits for the first message, so that a stream that fails at once gets an error status.
Task JsonSession::serve_stream(std::shared_ptr<Stream> inner, std::vector<std::string> requests) {
    const std::shared_ptr<Stream> stream =
        as_json_stream(std::move(inner), *exchange_.method, {*gateway_->service, context_});
    const auto close_stream = [](Stream* open) { open->close(); };
    const std::unique_ptr<Stream, decltype(close_stream)> closer(stream.get(), close_stream);
    stream->on_ready = [this] { stream_ready_.notify(); };
    exchange_.response.close |= reader_.has_more() || !exchange_.understands_chunks;
    spawn(gateway_->executor, watch_client(shared_from_this(), ++stream_number_), "etcd stream");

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
    ++stream_number_;
    socket_.cancel();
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

// Notices when the client of a stream disconnects. A request that it sends before the stream has
// ended is dropped, and the connection ends with the stream.
Task JsonSession::watch_client(std::shared_ptr<JsonSession> self, std::uint64_t stream_number) {
    constexpr std::size_t ignored_bytes_max = 64 * 1024;
    std::array<char, 256> ignored;
    for (std::size_t total = 0; self->stream_number_ == stream_number;) {
        auto [error] = co_await self->socket_.async_wait(Socket::wait_read, as_value);
        if (self->stream_number_ != stream_number) {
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

void JsonSession::fail(const Status& status) {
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
    co_await send(head, exchange_.wants_body ? body : std::string_view());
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
