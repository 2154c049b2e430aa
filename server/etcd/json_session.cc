#include "server/etcd/json_session.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include <boost/asio/write.hpp>

#include "server/base/append.h"
#include "server/base/clock.h"
#include "server/base/json_text.h"
#include "server/base/percent.h"
#include "server/etcd/grpc_session.h"

namespace cairn::server::etcd {
namespace {

// Protobuf's conversion needs about a millisecond for this much.
constexpr std::size_t small_conversion_bytes_max = 16 * 1024;
// JSON takes up to this many times the size of a message, which it is held beside.
constexpr std::size_t json_factor = 3;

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

void JsonSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                        StreamCounts streams) {
    const Executor executor = gateway->executor;
    auto session =
        std::make_shared<JsonSession>(std::move(gateway), std::move(socket), std::move(streams));
    spawn(executor, run(std::move(session)), "etcd JSON session");
}

JsonSession::JsonSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                         StreamCounts streams)
    : Connection(std::move(gateway), std::move(socket)),
      streams_(std::move(streams)),
      reader_(*this),
      certificate_(socket_.common_name()),
      memory_(*this, 0),
      stream_ready_(gateway_->executor) {
    context_.address = remote().address().to_string();
    context_.address_key = address_key(remote().address());
    context_.room = &memory_;
    if (!socket_.seat().is_taken()) {
        gateway_->reserve.enter(*this);
    }
}

void JsonSession::close() {
    Connection::close();
    reader_.wake();
    memory_.cancel();
    stream_ready_.notify();
    waiting_.is_client_gone = true;
    waiting_.notify();
}

void JsonSession::expire() {
    if (!reader_.expire()) {
        close();
    }
}

// Which protocol the client speaks may not be known yet.
void JsonSession::turn_away() {
    if (reader_.is_reading_head()) {
        gateway_->statistics->connections_refused.add();
    }
    close();
}

bool JsonSession::evict() {
    if (is_writing_) {
        close();
    }
    return is_closed();
}

void JsonSession::drain() {
    if (reader_.is_idle()) {
        close();
    }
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
            session.gateway_->reserve.leave(session);
            GrpcSession::start(session.gateway_, std::move(session.socket_), session.streams_,
                               reader.received());
            co_return;
        }
        session.begin();
        if (has_head) {
            co_await session.respond();
        } else {
            session.fail(status_of_refusal(*reader.refusal()));
            session.exchange_.response.close = true;
        }
        reader.end_request();
        if (!session.exchange_.has_sent_head) {
            co_await session.send_response();
        }
        session.memory_.hold(0);
        session.overdraft_ = nullptr;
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
    const std::string_view path = split_target(http.target).first;
    exchange_ = {.target = std::string(http.target),
                 .method = find_json_method(path),
                 .needs_leader = http.header("Grpc-Metadata-Hasleader") == "true",
                 .wants_body = http.method != "HEAD",
                 .understands_chunks = head.minor_version > 0,
                 .received_ns = system_clock().steady_ns()};
    // Until the body is read.
    exchange_.response.close = !head.keep_alive || head.has_body();
    add_cors_headers(http, gateway_->options.api.origins, exchange_.response);

    const Service& service = *gateway_->service;
    certificate_.apply(http, context_.caller);
    context_.caller.identify(token_in(http.header("Authorization")), service.view().tokens);
    context_.method = method_names[method_number(http.method)];
    context_.route = exchange_.method != nullptr ? exchange_.method->grpc_path
                     : path == version_path      ? version_path
                     : path == health_path       ? health_path
                                                 : no_route;
    const RequestTrace trace = trace_of(http);
    context_.request_id = trace.request_id;
    context_.trace_id = trace.trace_id;
    context_.timeout_ms = context_.waited_ms = 0;
    context_.receipt = {};
    waiting_ = {gateway_->service};
    if (const auto timeout_ms = parse_timeout_ms(http.header("Grpc-Timeout"))) {
        waiting_.deadline = deadline_after(*timeout_ms);
        set_timeout(*timeout_ms, service, context_);
    }
    reader_.set_user(context_.user());
    memory_.set_user(context_.user());
}

Task JsonSession::respond() {
    const std::optional<Problem> surplus = take_seat(context_, [this] {
        return context_.route == health_path ? Reserve::Purpose::monitoring
                                             : Reserve::Purpose::refused;
    });
    if (surplus) {
        fail({GrpcCode::unavailable, surplus->detail});
        co_return;
    }
    if (!check_destination()) {
        if (exchange_.code == GrpcCode::permission_denied) {  // refused with or without its line
            std::ignore = co_await gateway_->service->settle(context_, {}, 403, false);
        }
    } else if (context_.route == version_path) {
        append_all(exchange_.response.body, R"({"etcdserver":")", server_version,
                   R"(","etcdcluster":")", cluster_version, R"("})");
    } else if (context_.route == health_path) {
        co_await report_health();
    } else {
        JsonRequests requests = co_await read_requests();
        if (requests.status.code != GrpcCode::ok) {
            fail(co_await settle_failure(*gateway_->service, context_, *exchange_.method,
                                         std::move(requests.status)));
        } else if (exchange_.method->open != nullptr) {
            co_await serve_stream(std::move(requests.messages));
        } else {
            co_await call_method(requests.messages.front());
        }
    }
}

// Any Content-Type is accepted, so any web page could send these requests without a preflight.
bool JsonSession::check_destination() {
    const HttpRequest& http = reader_.head().request;
    const ApiOptions& api = gateway_->options.api;
    const std::string_view allowed = exchange_.method != nullptr ? "POST" : "GET, HEAD";
    const bool is_allowed = exchange_.method != nullptr
                                ? http.method == "POST"
                                : http.method == "GET" || http.method == "HEAD";
    if (http.host().data() != nullptr && !host_allowed(http.host(), api.allowed_hosts)) {
        fail({GrpcCode::permission_denied,
              "The host " + shown(http.host()) +
                  " is not allowed; use this node's IP address, or allow the host with "
                  "--allowed-host."});
    } else if (context_.route == no_route) {
        const std::string_view path = split_target(http.target).first;
        const bool is_of_api = path.starts_with("/v3/") || path.starts_with("/v3beta/");
        fail(is_of_api
                 ? unimplemented(path)
                 : Status{GrpcCode::not_found,
                          "This port serves the etcd v3 API, whose paths start with /v3/. The HTTP "
                          "API, metrics and the cairn command use the port of --http."});
    } else if (http.method == "OPTIONS") {
        exchange_.response.status = 204;
        exchange_.response.add_header("Allow", allowed);
        add_preflight_headers(http, api.origins, allowed, exchange_.response);
    } else if (!is_allowed) {
        fail({GrpcCode::unimplemented, "Method Not Allowed"});
        exchange_.response.status = 405;
        exchange_.response.add_header("Allow", allowed);
    } else if (exchange_.method != nullptr && !origin_allowed(http, api.origins)) {
        fail({GrpcCode::permission_denied,
              "Web pages of other origins can't use the etcd API; allow an origin with "
              "--allowed-origin."});
    } else {
        return true;
    }
    return false;
}

Task JsonSession::report_health() {
    Call call{*gateway_->service, context_};
    const std::string query = "&" + std::string(split_target(exchange_.target).second) + "&";
    const bool is_serializable = query.find("&serializable=true&") != std::string::npos;
    const std::string reason = co_await check_health(call, is_serializable);
    HttpResponse& response = exchange_.response;
    response.status = reason.empty() ? 200 : 503;
    response.body =
        reason.empty() ? R"({"health":"true","reason":)" : R"({"health":"false","reason":)";
    append_json_string(reason, response.body);
    response.body += "}";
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
    // Twice the size is enough for base64 and the names of fields.
    reader_.set_body_bytes_max(context_.caller.is_admitted()
                                   ? 2 * request_bytes_max(service.options())
                                   : strangers_request_bytes_max);
    bool is_ready = true;
    if (head.has_body()) {
        is_ready = co_await reader_.read_body();
    }
    exchange_.response.close = !is_ready || !head.keep_alive;
    exchange_.received_ns = system_clock().steady_ns();
    const std::string_view body = head.request.body;
    if (is_ready && body.size() > gateway_->options.uncounted_bytes_max) {
        is_ready = co_await reader_.wait_for_node();
    }
    if (!is_ready) {
        co_return JsonRequests{reader_.refusal()
                                   ? status_of_refusal(*reader_.refusal())
                                   : Status{GrpcCode::cancelled, "The body is incomplete."}};
    }
    memory_.set_request_bytes(reader_.counted_bytes());
    context_.waited_ms = static_cast<int>(reader_.waited().count());
    // Each request of a stream has the cost of a conversion, however small it is.
    const std::size_t small_bytes_max = small_conversion_bytes_max / (method.open ? 64 : 1);
    JsonRequests requests = co_await service.worker().run(
        body.size() > small_bytes_max, [&] { return parse_json_requests(method, body); });
    const std::size_t bytes_max = request_bytes_max(service.options());
    if (std::ranges::any_of(requests.messages, [bytes_max](const std::string& message) {
            return message.size() > bytes_max;
        })) {
        co_return JsonRequests{request_too_large_status()};
    }
    co_return requests;
}

Task JsonSession::call_method(std::string_view request) {
    Service& service = *gateway_->service;
    const Method& method = *exchange_.method;
    Call call{service, context_, exchange_.needs_leader, &waiting_};
    Reply reply =
        co_await (method.waits ? call_waiting_method(call, request) : method.call(call, request));
    if (reply.status.code != GrpcCode::ok) {
        fail(co_await settle_failure(service, context_, method, std::move(reply.status)));
        co_return;
    }
    const std::size_t bytes = reply.message.size();
    if (!hold(json_factor * bytes) && !is_result_of_write(context_)) {
        fail(overloaded_status());
        co_return;
    }
    reply = co_await service.worker().run(bytes > small_conversion_bytes_max, [&] {
        return format_json_response(method, reply.message);
    });
    if (reply.status.code != GrpcCode::ok) {
        fail(reply.status);
        co_return;
    }
    exchange_.response.body = std::move(reply.message);
}

Awaitable<Reply> JsonSession::call_waiting_method(Call& call, std::string_view request) {
    exchange_.response.close |= reader_.has_more();
    reader_.end_request();  // other large writes would wait as long as this call
    if (!hold(request.size())) {
        co_return Reply{overloaded_status()};
    }
    spawn(gateway_->executor, watch_client(shared_from_this(), ++stream_number_), "etcd call");
    Reply reply = co_await exchange_.method->call(call, request);
    ++stream_number_;
    socket_.cancel();
    co_return reply;
}

// The head waits for the first message, so that a stream that fails at once gets an error status.
Task JsonSession::serve_stream(std::vector<std::string> requests) {
    const std::shared_ptr<Stream> stream = exchange_.method->open(
        {*gateway_->service, context_, exchange_.needs_leader}, gateway_->service);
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
        status = co_await gather(*stream, chunks);
        if (!status && !chunks.empty()) {
            co_await send_chunks(std::exchange(chunks, {}));
            memory_.hold(0);
            overdraft_ = nullptr;
        } else if (!status && !(taken < requests.size() && stream->wants_request())) {
            co_await stream_ready_.wait();
        }
    }
    ++stream_number_;
    socket_.cancel();
    if (!status) {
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

Awaitable<std::optional<Status>> JsonSession::gather(Stream& stream, std::string& chunks) {
    constexpr int messages_max = 16;  // then others get their turn
    Service& service = *gateway_->service;
    if (Status status = review_token(service, context_.caller); status.code != GrpcCode::ok) {
        co_return status;
    }
    if (gateway_->draining) {
        co_return stopped_status();
    }
    for (int i = 0; i < messages_max && chunks.size() < small_conversion_bytes_max; ++i) {
        std::string message;
        if (!stream.next(message)) {
            co_return stream.end();
        }
        if (const std::size_t bytes = chunks.size() + json_factor * message.size(); !hold(bytes)) {
            overdraft_ = streams_.overdraw(*gateway_, context_.user(), bytes);
            if (!overdraft_) {
                co_return Status{GrpcCode::unavailable, std::string(too_much_buffered)};
            }
        }
        const Reply json = co_await service.worker().run(
            message.size() > small_conversion_bytes_max,
            [&] { return format_json_response(*exchange_.method, message); });
        if (json.status.code != GrpcCode::ok) {
            co_return json.status;
        }
        append_chunk(json.message, chunks);
    }
    co_return std::nullopt;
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

bool JsonSession::hold(std::size_t bytes) {
    return memory_.hold(bytes - std::min(bytes, gateway_->options.uncounted_bytes_max));
}

void JsonSession::fail(const Status& status) {
    exchange_.code = status.code;
    exchange_.response.status = http_status_of(status.code);
    exchange_.response.body = format_json_error(status);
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
    co_await write(head, chunks);
}

Task JsonSession::send_response() {
    HttpResponse& response = exchange_.response;
    response.close |= !socket_.seat().is_taken() || gateway_->is_draining();
    hold(response.body.capacity());
    log(exchange_.wants_body ? response.body.size() : 0);
    std::string head;
    append_head(response, head);
    const std::string body = std::move(response.body);
    co_await write(head, exchange_.wants_body ? body : std::string_view());
}

void JsonSession::log(std::size_t bytes) {
    log_call(*this, context_,
             {exchange_.target, exchange_.code, exchange_.response.status, bytes,
              exchange_.received_ns});
}

Task JsonSession::write(std::string_view head, std::string_view body) {
    set_write_deadline(head.size() + body.size());
    const std::array parts{net::buffer(head), net::buffer(body)};
    const auto piece_bytes = [](const boost::system::error_code& error, std::size_t /*sent*/) {
        return error ? 0 : std::size_t{256} << 10;
    };
    is_writing_ = true;
    const auto [error, bytes] = co_await net::async_write(socket_, parts, piece_bytes, as_value);
    is_writing_ = false;
    clear_deadline();
    if (error) {
        close();
    }
}

}  // namespace cairn::server::etcd
