#include "server/gateway/http_session.h"

#include <array>
#include <string>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/clock.h"
#include "server/base/printable.h"
#include "server/connections/http/credentials.h"
#include "server/connections/http/request_trace.h"
#include "server/connections/streams/websocket_session.h"
#include "server/gateway/formats/flag_json.h"
#include "server/gateway/standard_headers.h"
#include "server/gateway/streams/http_stream_session.h"
#include "server/gateway/streams/single_stream.h"
#include "server/gateway/streams/stream_multiplexer.h"
#include "server/gateway/streams/stream_transport.h"
#include "server/service/cluster_calls.h"

namespace cairn::server {
namespace {

// The kernel sends one buffer faster than two.
constexpr std::size_t copied_body_bytes_max = 1024;
constexpr std::size_t sign_in_bytes_max = 4096;

ExcessConnections::Purpose purpose_of(const ApiRequest& request) {
    using Purpose = ExcessConnections::Purpose;
    const Caller& caller = request.context.caller;
    // Without tokens, everybody has the rights of an administrator, so the route must tell.
    bool is_administration =
        caller.state() != Caller::State::anyone && caller.is_cluster_administrator();
    switch (request.kind()) {
        case RouteKind::liveness:
        case RouteKind::readiness:
            return Purpose::monitoring;
        case RouteKind::metrics:
            if (caller.is_admitted()) {
                return Purpose::monitoring;
            }
            break;
        case RouteKind::administration:
        case RouteKind::cluster:
            is_administration = is_administration || caller.state() == Caller::State::anyone;
            break;
        case RouteKind::plain:
        case RouteKind::sign_in:
            break;
    }
    // A stream would stay.
    const bool is_single =
        request.route != nullptr && (request.route->inputs & Input::websocket) == 0;
    return is_administration && is_single ? Purpose::administration : Purpose::refused;
}

// Whether the caller's token may be newer than this node's state. A health check or a page must not
// fail because its client happens to have a certificate.
bool needs_confirmation(const ApiRequest& request) {
    return request.context.caller.needs_confirmation() &&
           (request.route == nullptr ||
            (request.kind() != RouteKind::liveness && request.kind() != RouteKind::sign_in)) &&
           (request.route == nullptr || request.context.caller.has_wrong_store() ||
            !request.route->is_public || request.is_write || credentials_of(request.http));
}

std::string_view audited_name(const ApiRequest& request) {
    if (!is_harmless_path(request.context.route, request.path)) {
        return {};
    }
    const std::string_view name = request.name;
    return request.context.caller.is_admitted() ? name : without_stray_parameters(name);
}

}  // namespace

void HttpSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket) {
    const Executor executor = gateway->executor;
    auto session = std::make_shared<HttpSession>(std::move(gateway), std::move(socket));
    spawn(executor, run(std::move(session)), "HTTP session");
}

HttpSession::HttpSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : HttpConnection(std::move(gateway), std::move(socket)),
      responses_(net::use_service<ResponseBatch>(gateway_->executor.context())) {}

void HttpSession::turn_away() {
    if (reader_.is_reading_head()) {
        gateway_->statistics->count_problem(Code::overloaded);
        HttpResponse response(too_many_connections(too_many_connections_detail));
        add_node_headers(gateway_->service->view(), 0, response);
        const std::string bytes = last_response_bytes(std::move(response));
        boost::system::error_code ignored;  // the connection closes, even if the write is short
        socket_.write_some(std::array{net::buffer(bytes)}, ignored);
        socket_.shutdown_send();
    }
    gateway_->service->cancel(context_);
    close();
}

Task HttpSession::run(std::shared_ptr<HttpSession> self) {
    HttpSession& session = *self;
    RequestReader& reader = session.reader_;
    for (bool is_last = false; !is_last;) {
        std::optional<HttpResponse> response;
        const bool has_head = co_await reader.read_head();
        if (has_head) {
            co_await session.respond(response);
        }
        if (session.is_closed() || (!response && !reader.refusal())) {
            co_return;
        }
        const bool has_body = !response || reader.head().request.method != "HEAD";
        if (!response) {
            response = session.refuse(*reader.refusal());
        } else if (response->status == 101 || response->subscription) {
            session.become_stream(std::move(*response));
            co_return;
        }
        reader.end_request();

        session.head_.clear();
        append_head(*response, session.head_);
        std::string_view body = has_body ? response->body : std::string_view();
        if (body.size() <= copied_body_bytes_max) {
            session.head_ += std::exchange(body, {});
        }
        std::string_view head = session.head_;
        if (body.empty()) {
            BatchedResponse batched(session.socket_, head);
            session.responses_.add(batched);
            co_await batched.done.wait();
            head = batched.rest;
        }
        bool is_sent = head.empty();
        if (!is_sent) {
            is_sent = co_await session.write(head, body);
        }
        if (is_sent && response->download) {
            is_sent = co_await session.write_download(response->download);
        }
        if (!is_sent || session.is_closed()) {
            co_return;
        }
        session.response_charge_.set(0);
        is_last = response->close || session.gateway_->draining;
    }
    co_await reader.linger();
}

Task HttpSession::respond(std::optional<HttpResponse>& response) {
    Service& service = *gateway_->service;
    const HttpRequest& http = reader_.head().request;
    identify(credentials_of(http, is_ofrep(http) && !socket_.common_name().empty()));
    ApiRequest request(http, gateway_->options.api, service, context_, socket_.is_secure());
    // This comes before the body, which only an admitted caller may send whole.
    if (context_.caller.needs_verification() && needs_confirmation(request)) {
        co_await service.verify_jwt(context_);
        if (is_closed()) {
            co_return;
        }
    }
    const std::optional<Problem> surplus = take_slot(context_, purpose_of(request));
    const std::optional<std::size_t> allowed_bytes = allowed_body_bytes(request);
    bool is_whole = !surplus && allowed_bytes;
    if (is_whole && !reader_.take_arrived_body()) {
        is_whole = co_await reader_.read_body(*allowed_bytes);
        if (!is_whole && !reader_.refusal() && !reader_.exceeds_allowance()) {
            co_return;
        }
    }
    const std::int64_t received_ns = system_clock().steady_ns();
    if (surplus) {
        response = HttpResponse(*surplus);
    } else if (!is_whole) {
        response = co_await refuse_body(request);
    } else if (http.body.size() > small_buffer_bytes_max || needs_confirmation(request)) {
        response = co_await wait_for_node(request);
    }
    context_.waited_ms = static_cast<int>(reader_.waited().count());
    if (!response) {
        response = check(request);
    }
    if (!response) {
        is_polling_ = request.parameters.known_index || request.parameters.wait_ms != 0 ||
                      request.route->watches_client;
        if (is_polling_) {
            if (request.parameters.wait_ms != 0) {
                reader_.release_body_charges();  // the service charges a wait itself
            }
            spawn(gateway_->executor, watch_client(shared_from_this()), "long poll");
        }
        response.emplace(co_await request.route->handle(request));
        if (std::exchange(is_polling_, false)) {
            socket_.cancel();
        }
    }
    if (!context_.receipt.is_settled) {
        std::optional<Problem> unaudited = co_await service.settle(
            context_, audited_name(request), end_of_response(response->status), request.is_write);
        if (unaudited) {
            response.emplace(std::move(*unaudited));
        }
    }
    if (response->status == 101 && reader_.has_more()) {
        // Clients must wait for the end of the handshake (RFC 6455 §4.1).
        response = refuse(refusal(400, "Send no data before the WebSocket handshake is complete."));
        co_return;
    }
    response->close = !is_whole || !socket_.slot().is_taken() || response->status == 429;
    complete(request, received_ns, *response);
}

std::optional<HttpResponse> HttpSession::check(ApiRequest& request) {
    constexpr std::size_t kept_bytes_max = 128;
    const std::string_view host = request.http.host();
    const bool is_known = !host.empty() && host == allowed_host_;
    request.has_allowed_host = is_known;
    std::optional<HttpResponse> response = check_request(request);
    if (!is_known && request.has_allowed_host && host.size() <= kept_bytes_max) {
        allowed_host_ = host;
    }
    return response;
}

Awaitable<HttpResponse> HttpSession::refuse_body(ApiRequest& request) {
    if (reader_.refusal()) {
        co_return HttpResponse(*reader_.refusal());
    }
    request.is_write = request.route == nullptr || !request.route->only_reads;
    if (request.kind() == RouteKind::sign_in) {
        co_return Problem{Reason::body_too_large, "The body of a sign-in can have at most " +
                                                      std::to_string(sign_in_bytes_max) +
                                                      " bytes."};
    }
    if (needs_confirmation(request)) {
        std::optional<Problem> problem = co_await request.service.confirm(context_);
        if (problem || context_.caller.is_admitted()) {
            co_return HttpResponse(problem.value_or(unknown_store_tokens()));
        }
    }
    co_return refuse_stranger(request);
}

Awaitable<std::optional<HttpResponse>> HttpSession::wait_for_node(const ApiRequest& request) {
    if (request.http.body.size() > small_buffer_bytes_max) {
        const bool has_room = co_await reader_.wait_for_node();
        if (!has_room) {
            co_return HttpResponse(*reader_.refusal());
        }
    }
    if (needs_confirmation(request)) {
        std::optional<Problem> problem = co_await request.service.confirm(context_);
        if (problem) {
            co_return HttpResponse(std::move(*problem));
        }
    }
    co_return std::nullopt;
}

// Strangers can't make this node read large bodies.
std::optional<std::size_t> HttpSession::allowed_body_bytes(const ApiRequest& request) const {
    const RequestHead& head = reader_.head();
    if (!head.has_body() || context_.caller.is_admitted()) {
        return SIZE_MAX;
    }
    std::size_t bytes = 0;  // chunks can also be an empty body
    if (request.kind() == RouteKind::sign_in) {
        bytes = sign_in_bytes_max;
    } else if (context_.caller.needs_confirmation()) {  // its token may be new
        bytes = Worker::small_request_bytes_max;
    } else if (request.http.method != "OPTIONS" &&
               (request.route == nullptr || !request.route->is_public)) {
        return std::nullopt;
    }
    return head.content_length.value_or(0) <= bytes ? std::optional(bytes) : std::nullopt;
}

// Notices that the client of a long poll or a waiting write has disconnected, since nothing is read
// meanwhile. If the client has already sent another request, it is assumed to be there.
Task HttpSession::watch_client(std::shared_ptr<HttpSession> self) {
    boost::system::error_code peeked = net::error::would_block;
    while (peeked == net::error::would_block) {
        const auto [error] = co_await self->socket_.async_wait(Socket::wait_read, as_value);
        if (error || !self->is_polling_) {
            co_return;
        }
        self->socket_.peek(peeked);
    }
    if (peeked) {
        self->gateway_->service->cancel(self->context_);
    }
}

void HttpSession::complete(const ApiRequest& request, std::int64_t received_ns,
                           HttpResponse& response) {
    // The result of a write must be sent, and what a client leaves unread must not hide the
    // metrics.
    if (!charge_response(response.body.capacity()) && !request.is_write &&
        request.kind() != RouteKind::metrics) {
        std::ignore = std::exchange(response, passing(Reason::overloaded, too_much_buffered));
        response_charge_.set(0);
    }
    if (response.problem && response.body.empty()) {  // OFREP has its own bodies for errors
        explain_problem(request, response.problem->status, response.problem->problem);
        if (is_refusal_by_sick_node(response.problem->problem, gateway_->service->view())) {
            set_refusal_status(request.http, response);
        }
        response.render_problem();
        // A problem can list many conflicts or failed conditions.
        std::ignore =
            charge_response(response.body.capacity() + response.problem->more_members.capacity());
        if (is_ofrep(request.http)) {
            // refuse_stranger() puts the whole path into the name.
            const bool has_key = request.route != nullptr && request.route->has_variable() &&
                                 request.name != request.path;
            add_flag_error(has_key ? std::optional<std::string_view>(request.name) : std::nullopt,
                           {"GENERAL", response.problem->problem.detail}, response.body);
        }
    }
    const std::int64_t now_ns = system_clock().steady_ns();
    add_standard_headers(request, response);
    if (context_.receipt.timing) {
        add_server_timing(*context_.receipt.timing, received_ns, now_ns, response);
    }
    const bool is_cluster_change =
        request.is_write && request.kind() == RouteKind::cluster && context_.caller.is_admitted();
    log(request.http, context_, is_cluster_change, now_ns - received_ns, response);
    keep_event_source(reader_.head(), response);
    response.close = response.close || !reader_.head().keep_alive || gateway_->is_draining();
}

HttpResponse HttpSession::refuse(HttpProblem problem) {
    HttpResponse response(std::move(problem));
    response.close = true;
    response.render_problem();
    if (response.problem && is_ofrep(reader_.head().request)) {
        add_flag_error(std::nullopt, {"GENERAL", response.problem->problem.detail}, response.body);
    }
    add_node_headers(gateway_->service->view(), 0, response);
    add_cors_headers(reader_.head().request, gateway_->options.api.origins, response);
    // The request may be invalid, so the log has no details.
    log({}, {.route = no_route}, false, 0, response);
    return response;
}

void HttpSession::log(const HttpRequest& http, const Context& context, bool is_cluster_change,
                      std::int64_t duration_ns, HttpResponse& response) {
    std::string id;
    if (!context.request_id.empty() || gateway_->options.access_log || is_cluster_change) {
        id = gateway_->request_id_of(context);
        response.add_header("X-Request-Id", id);
    }
    if (is_cluster_change) {
        spdlog::info("{} {} from {}: {} request_id={}{}{}", context.method,
                     in_quotes(logged_target(context.route, http.target)), remote_text(),
                     response.status, id,
                     context.trace_id.empty() ? "" : " trace_id=", context.trace_id);
    }
    const std::uint64_t bytes = response.download ? response.download->bytes : response.body.size();
    log_request(*this, context,
                {.target = http.target,
                 .status = response.status,
                 .bytes = http.method == "HEAD" ? 0 : bytes,
                 .duration_ns = duration_ns,
                 .request_id = id},
                response.problem ? std::optional(response.problem->problem.code()) : std::nullopt);
}

void HttpSession::become_stream(HttpResponse response) {
    const RequestHead& head = reader_.head();
    if (response.status != 101) {
        HttpStreamSession::start(gateway_, hand_over(), std::move(response),
                                 head.minor_version > 0);
        return;
    }
    const Subprotocol subprotocol = choose_subprotocol(head.request);
    if (!subprotocol.name.empty()) {
        response.add_header("Sec-WebSocket-Protocol", subprotocol.name);
    }
    std::unique_ptr<StreamSource> source;
    if (response.subscription) {
        source = std::make_unique<SingleStream>(std::move(response.subscription),
                                                gateway_->options.websocket_message_bytes_max);
    } else {
        source = std::make_unique<StreamMultiplexer>(
            *gateway_->service, context_, gateway_->options.multiplex, subprotocol.encoding);
    }
    start_websocket(gateway_, hand_over(), head.request.header("Sec-WebSocket-Key"), response,
                    subprotocol.encoding == StreamEncoding::json, std::move(source));
}

// Sends a body piece by piece, at the client's pace. An error ends the connection, and the client
// sees that the body is too short.
Awaitable<bool> HttpSession::write_download(std::shared_ptr<const Download> download) {
    bool is_sent = true;
    for (std::uint64_t number = 0; is_sent && number < download->piece_count; ++number) {
        const Result<std::string> piece =
            co_await gateway_->service->call(context_, ReadPiece{download, number});
        if (!piece) {
            co_return false;
        }
        response_charge_.set(piece->size());
        is_sent = co_await write({}, *piece);
    }
    co_return is_sent;
}

}  // namespace cairn::server
