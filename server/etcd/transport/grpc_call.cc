#include "server/etcd/transport/grpc_call.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <exception>
#include <tuple>
#include <utility>

#include "server/base/clock.h"
#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/credentials.h"
#include "server/connections/http/gzip.h"
#include "server/etcd/transport/grpc_session.h"
#include "server/etcd/transport/json_routes.h"
#include "server/etcd/transport/json_stream.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

using std::chrono::milliseconds;

// A request up to this size always fits into its stream's window: libnghttp2 renews a window when
// half of it is used.
constexpr std::size_t windowed_bytes_max = NGHTTP2_INITIAL_WINDOW_SIZE / 2;

}  // namespace

GrpcCall::GrpcCall(GrpcSession& session, std::int32_t stream_id)
    : Http2Stream(session, stream_id), changed_(gateway_.executor), input_began_(gateway_.now) {
    context_.method = "POST";
    context_.route = no_route;
    context_.room = {&output_.charge, json_factor};
    set_deadline(input_.deadline, gateway_.now + milliseconds(gateway_.options.head_timeout_ms));
}

GrpcCall::~GrpcCall() {
    session_.call_count_ -= charge_ && charge_->use() == Use::call ? 1 : 0;
}

void GrpcCall::begin() {
    if (is_over()) {
        return;
    }
    Status status;
    if (head_.is_json()) {
        begin_json();
    } else {
        context_.route = head_.method != nullptr ? head_.method->grpc_path : no_route;
        context_.request_id = std::move(head_.request_id);
        context_.trace_id = std::move(head_.trace_id);
        status = head_.check();
    }
    if (status.code == GrpcCode::ok) {
        status = session_.admit(head_, context_, charge_);
    }
    if (status.code != GrpcCode::ok) {
        finish(std::move(status));
        return;
    }
    if (json_ && !origin_allowed(json_->request, {})) {  // see ClientCertificate
        context_.caller.set_certificate({});
        context_.caller.identify(token_in(head_.token), gateway_.service->view().tokens);
    }
    input_.charge.set_account(gateway_.service->open_account(context_));
    output_.charge.set_account(context_.account);
    deadline_ = deadline_after(head_.timeout);
    if (is_stream()) {
        input_.deadline = TimePoint::max();
        session_.check_at(deadline_);
    }
    session_.touch(*this);
}

void GrpcCall::begin_json() {
    json_ = std::make_unique<JsonExchange>();
    const HttpRequest& http = json_->request = head_.json_request();
    head_.method = route_json(http, context_);
    head_.store = store_of(http);
    head_.timeout = json_timeout_of(http);
    head_.needs_leader = json_needs_leader(http);
    add_cors_headers(http, gateway_.options.api.origins, json_->response);
}

void GrpcCall::take_data(std::string_view bytes) {
    if (is_over()) {
        return;
    }
    if (input_.rest().empty() && is_stream()) {
        input_began_ = gateway_.now;
    }
    input_.bytes += bytes;
    input_.waiting_since = gateway_.now;
    // What prepare_large() has got stays.
    if (!count(input_, std::max(input_.bytes.size(), input_.charge.bytes()))) {
        finish(overloaded_status());
        return;
    }
    session_.touch(*this);
}

void GrpcCall::end_input() {
    has_all_input_ = true;
    session_.touch(*this);
}

void GrpcCall::lose_client() {
    has_client_ = false;
    if (is_running_) {
        interrupt();
    } else {
        log(GrpcCode::cancelled, 0);
        session_.remove(*this);
    }
}

void GrpcCall::interrupt() {
    input_.charge.cancel();
    output_.charge.cancel();
    changed_.notify();
    waiting_.is_client_gone = true;
    waiting_.notify();
}

void GrpcCall::proceed() {
    if (has_sent_headers_ && has_client_ && !session_.is_closed()) {
        nghttp2_session_resume_data(session_.http2_.get(), stream_id_);  // fails unless it waits
    }
    if (is_running_) {
        waiting_.notify();
        changed_.resume();
    } else if (charge_ && !is_over() && !std::exchange(has_begun_, true)) {
        is_running_ = true;
        spawn(gateway_.executor, run(session_.shared_from_this(), *this), "gRPC call");
    }
}

Task GrpcCall::run(std::shared_ptr<GrpcSession> /*owner*/, GrpcCall& call) {
    try {
        std::optional<GrpcCode> code;
        if (call.json_) {
            call.input_.deadline = TimePoint::max();
            code = co_await answer_without_method(call.gateway_, call.json_->request,
                                                  call.head_.method, call.context_,
                                                  call.json_->response);
        }
        if (code) {
            call.respond_with_json(*code);
        } else if (call.is_stream()) {
            co_await call.serve_stream();
        } else {
            co_await call.call_method();
        }
    } catch (const std::exception& exception) {
        spdlog::error("gRPC call failed: {}", exception.what());
        call.finish({GrpcCode::internal, "The call failed; see the log of this node."});
    }
    call.close_stream();
    call.clear(call.input_);
    call.is_running_ = false;
    if (!call.has_client_) {
        call.lose_client();
    }
}

// ---- requests

std::optional<std::size_t> GrpcCall::framed_bytes() const {
    const std::string_view rest = input_.rest();
    return rest.size() < grpc_prefix_bytes
               ? std::nullopt
               : std::optional(grpc_prefix_bytes + grpc_message_bytes(rest));
}

GrpcCall::Input GrpcCall::examine_input() {
    const std::string_view rest = input_.rest();
    const std::optional<std::size_t> framed = framed_bytes();
    if (framed) {
        Status status = head_.check_prefix(rest, request_bytes_max(gateway_.service->options()));
        if (status.code != GrpcCode::ok) {
            finish(std::move(status));
            return Input::refused;
        }
        if (*framed > strangers_request_bytes_max && !context_.caller.is_admitted()) {
            return Input::of_stranger;
        }
    }
    const bool is_whole = framed && rest.size() >= *framed;
    if (is_stream() ? has_all_input_ && !is_whole && !rest.empty()
                    : (has_all_input_ && !is_whole) || (is_whole && rest.size() > *framed)) {
        finish({GrpcCode::invalid_argument,
                is_whole ? "This method takes only one request." : "The request is incomplete."});
        return Input::refused;
    }
    if (is_stream() ? is_whole || rest.empty() : is_whole && has_all_input_) {
        input_.deadline = TimePoint::max();
        return is_whole ? Input::complete : Input::incomplete;
    }
    // Announcing a large request costs nothing until a good part of the window is used.
    if (!is_whole && !has_room_ && rest.size() >= windowed_bytes_max / 4 &&
        *framed > windowed_bytes_max) {
        return Input::needs_room;
    }
    expect_more_input();
    return Input::incomplete;
}

void GrpcCall::expect_more_input() {
    const GatewayOptions& options = gateway_.options;
    set_deadline(input_.deadline, input_began_ + milliseconds(options.body_timeout_ms) +
                                      options.time_for(input_.rest().size()));
}

Task GrpcCall::prepare_large(Input input) {
    if (input == Input::of_stranger) {
        finish_unless_ok(co_await require_token(*gateway_.service, context_));
    } else {
        co_await make_room(*framed_bytes());
    }
}

Task GrpcCall::make_room(std::size_t bytes) {
    const TimePoint began = std::chrono::steady_clock::now();
    input_.deadline = TimePoint::max();
    has_room_ = co_await input_.charge.take(bytes);
    if (!has_room_ || is_over()) {
        finish(overloaded_status());
        co_return;
    }
    input_.waiting_since = input_began_ = gateway_.now;  // the client couldn't send meanwhile
    if (!is_stream()) {
        add_waited(began);
    }
    input_.bytes.reserve(input_.used + bytes);
    // Twice the size, because up to half of a window can be used and not yet renewed.
    nghttp2_session* const http2 = session_.http2_.get();
    const auto window_bytes = static_cast<std::int32_t>(2 * bytes);
    if (window_bytes > nghttp2_session_get_stream_effective_local_window_size(http2, stream_id_)) {
        session_.check(nghttp2_session_set_local_window_size(http2, NGHTTP2_FLAG_NONE, stream_id_,
                                                             window_bytes));
    }
    session_.wake();
}

Awaitable<std::string> GrpcCall::decompress_request(WaitingCharge& charge) {
    Service& service = *gateway_.service;
    const auto compressed = [this] {
        return input_.rest().substr(0, *framed_bytes()).substr(grpc_prefix_bytes);
    };
    const std::size_t bytes = decompressed_bytes(compressed());
    if (bytes > request_bytes_max(service.options())) {
        finish(request_too_large_status());
    } else if (bytes > strangers_request_bytes_max && !context_.caller.is_admitted()) {
        finish_unless_ok(co_await require_token(service, context_));
    }
    const std::size_t work_bytes = bytes + compressed().size();
    if (!is_over() && work_bytes > strangers_request_bytes_max) {
        const bool has_room = co_await charge.take(work_bytes);
        finish_unless_ok(has_room ? Status() : overloaded_status());
    }
    if (is_over()) {
        co_return std::string();
    }
    const std::string copy(compressed());  // more input can arrive meanwhile
    std::optional<std::string> content = co_await service.worker().run(
        work_bytes > Worker::small_request_bytes_max, [&copy] { return decompress(copy); });
    if (!content) {
        finish({GrpcCode::internal, "grpc: failed to decompress the message: it is no valid gzip"});
        co_return std::string();
    }
    co_return std::move(*content);
}

Task GrpcCall::read_json_body() {
    Service& service = *gateway_.service;
    const std::size_t bytes_max = json_body_bytes_max(service.options());
    const std::string_view length = json_->request.header("content-length");
    std::size_t announced_bytes = bytes_max;  // unless the header has a number
    std::from_chars(length.data(), length.data() + length.size(), announced_bytes);
    while (!is_over()) {
        const std::size_t bytes = input_.bytes.size();
        if (bytes > strangers_request_bytes_max && !context_.caller.is_admitted()) {
            co_await prepare_large(Input::of_stranger);
        } else if (std::max(bytes, announced_bytes) > bytes_max) {
            finish(request_too_large_status());
        } else if (has_all_input_) {
            input_.deadline = TimePoint::max();
            break;
        } else if (!has_room_ && bytes >= windowed_bytes_max) {
            co_await make_room(std::max(bytes, announced_bytes));
        } else {
            expect_more_input();
            co_await changed_.wait();
        }
    }
}

Task GrpcCall::convert_json_body() {
    co_await read_json_body();
    if (is_over()) {
        co_return;
    }
    JsonRequests requests =
        co_await convert_requests(*gateway_.service, *head_.method, input_.bytes);
    finish_unless_ok(std::move(requests.status));
    std::string framed;
    for (const std::string& message : requests.messages) {
        framed.append(grpc_prefix_for(message.size()).data(), grpc_prefix_bytes) += message;
    }
    input_.bytes.swap(framed);
    count(input_, input_.bytes.size());
}

void GrpcCall::add_waited(TimePoint began) {
    context_.waited_ms += static_cast<int>(
        std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - began).count());
}

Task GrpcCall::call_method() {
    Service& service = *gateway_.service;
    const Method& method = *head_.method;
    if (json_) {
        co_await convert_json_body();
    }
    while (!is_over()) {
        const Input input = examine_input();
        if (input == Input::complete) {
            break;
        }
        if (input == Input::incomplete) {
            co_await changed_.wait();
        } else if (input != Input::refused) {
            co_await prepare_large(input);
        }
    }
    received_ns_ = system_clock().steady_ns();
    if (!is_over() && is_grpc_message_compressed(input_.rest())) {
        WaitingCharge charge(gateway_.service->charges(), Use::request, context_.account);
        const std::string request = co_await decompress_request(charge);
        input_.bytes.assign(grpc_prefix_for(request.size()).data(), grpc_prefix_bytes) += request;
        count(input_, input_.bytes.size());
    }
    const std::size_t bytes = input_.bytes.size();
    // The leader accepts only so many large writes at a time.
    WaitingCharge work(service.charges(), Use::write, context_.account);
    if (!is_over() && bytes > small_buffer_bytes_max) {
        const TimePoint began = std::chrono::steady_clock::now();
        // For the value in it, and the command for the log.
        const bool has_room = co_await work.take(2 * bytes);
        finish_unless_ok(has_room ? Status() : overloaded_status());
        add_waited(began);
    }
    if (!is_over() && !apply_deadline(deadline_, service, context_)) {
        finish(deadline_status());
    }
    if (is_over()) {
        if (status_) {  // the refusal stands, with or without its line
            std::ignore = co_await settle_failure(service, context_, method, *status_);
        }
        co_return;
    }
    if (method.waits) {
        // Other large writes would wait as long as this call.
        if (!charge_->try_set(charge_->bytes() + work.bytes() + input_.charge.bytes())) {
            co_return finish(overloaded_status());
        }
        work.set(0);
        input_.charge.set(0);
        waiting_ = {gateway_.service, deadline_};
    }
    Call call{service, context_, head_.needs_leader, &waiting_};
    Reply reply = co_await method.call(call, input_.rest().substr(grpc_prefix_bytes));
    co_await respond_to(std::move(reply));
}

Task GrpcCall::respond_to(Reply reply) {
    Service& service = *gateway_.service;
    const Method& method = *head_.method;
    if (reply.stream) {
        co_return co_await respond_in_pieces(std::move(reply.stream));
    }
    if (json_ && reply.status.code == GrpcCode::ok) {
        if (count(output_, json_factor * reply.message.size()) || is_result_of_write(context_)) {
            reply = co_await convert_response(service, method, reply.message);
        } else {
            reply = {overloaded_status()};
        }
    }
    if (reply.status.code == GrpcCode::ok) {
        respond(std::move(reply.message));
        co_return;
    }
    Status status = co_await settle_failure(service, context_, method, std::move(reply.status));
    if (status.code == GrpcCode::unavailable && std::chrono::steady_clock::now() >= deadline_) {
        status = deadline_status();
    }
    finish(std::move(status));
}

Task GrpcCall::respond_in_pieces(std::shared_ptr<Stream> stream) {
    clear(output_);
    attach_stream(
        json_ ? as_json_stream(std::move(stream), *head_.method, {*gateway_.service, context_})
              : std::move(stream));
    log(GrpcCode::ok, 0);
    if (!is_over()) {
        submit_headers();
        output_.waiting_since = gateway_.now;
    }
    while (!is_over()) {
        co_await changed_.wait();
    }
}

Task GrpcCall::open_stream() {
    const Method& method = *head_.method;
    if (!method.is_open_to_all) {
        finish_unless_ok(co_await require_token(*gateway_.service, context_));
    }
    if (json_) {
        co_await convert_json_body();
    }
    if (is_over() || gateway_.draining) {
        co_return;
    }
    const Call call{*gateway_.service, context_, head_.needs_leader};
    std::shared_ptr<Stream> stream = method.open(call, gateway_.service);
    attach_stream(json_ ? as_json_stream(std::move(stream), method, call) : std::move(stream));
    if (!json_) {
        submit_headers();
        log(GrpcCode::ok, 0);
    }
}

Task GrpcCall::serve_stream() {
    co_await open_stream();
    bool has_ended_requests = false;
    while (!is_over()) {
        if (gateway_.draining) {
            finish(stopped_status());
            break;
        }
        if (deadline_ != TimePoint::max() && deadline_ <= std::chrono::steady_clock::now()) {
            finish(deadline_status());
            break;
        }
        const Input input = examine_input();
        if (input == Input::complete && stream_->wants_request()) {
            co_await pass_request();
        } else if (input == Input::complete || input == Input::incomplete) {
            if (has_all_input_ && input_.rest().empty() &&
                !std::exchange(has_ended_requests, true)) {
                stream_->end_requests();
                session_.touch(*this);
            }
            // JSON's head waits for a message, so that a stream that fails at once gets an error
            // status.
            if (!has_sent_headers_) {
                take_responses(1);
            }
            if (!has_sent_headers_ && !output_.bytes.empty()) {
                submit_headers();
                log(GrpcCode::ok, 0);
            }
            co_await changed_.wait();
        } else if (input != Input::refused) {
            co_await prepare_large(input);
        }
    }
}

Task GrpcCall::pass_request() {
    const std::size_t framed = *framed_bytes();
    if (is_grpc_message_compressed(input_.rest())) {
        WaitingCharge charge(gateway_.service->charges(), Use::request, context_.account);
        const std::string request = co_await decompress_request(charge);
        while (!is_over() && !stream_->wants_request()) {
            co_await changed_.wait();
        }
        if (is_over()) {
            co_return;
        }
        stream_->take_request(request);
    } else {
        stream_->take_request(input_.rest().substr(0, framed).substr(grpc_prefix_bytes));
    }
    drop_request(framed);
}

void GrpcCall::drop_request(std::size_t framed) {
    input_.used += framed;
    input_began_ = gateway_.now;
    has_room_ = false;
    if (input_.rest().empty()) {
        clear(input_);
    } else if (input_.used >= input_.rest().size()) {
        std::string(input_.rest()).swap(input_.bytes);
        input_.used = 0;
        count(input_, input_.bytes.size());
    }
    session_.check(nghttp2_session_consume_stream(session_.http2_.get(), stream_id_, framed));
    session_.touch(*this);
}

void GrpcCall::review_access() {
    if (stream_ && !head_.method->is_open_to_all) {
        finish_unless_ok(review_token(*gateway_.service, context_.caller));
    }
}

}  // namespace cairn::server::etcd
