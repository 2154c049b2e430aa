#include "server/etcd/transport/grpc_call.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <exception>
#include <utility>

#include "server/base/clock.h"
#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/credentials.h"
#include "server/connections/http/gzip.h"
#include "server/etcd/transport/grpc_session.h"
#include "server/etcd/transport/json_routes.h"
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
    if (json_ && !origin_allowed(json_->request, {})) {  // see HttpConnection::identify()
        context_.caller.set_certificate({});
        gateway_.service->identify(context_.caller, token_in(head_.token));
    }
    input_.charge.set_account(gateway_.service->open_account(context_));
    output_.charge.set_account(context_.account);
    deadline_ = deadline_after(head_.timeout);
    input_.deadline = TimePoint::max();  // until the body is examined
    if (is_stream()) {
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
    // What make_room() has got stays.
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
        start();
    }
}

void GrpcCall::start() {
    is_running_ = true;
    const IncomingCall incoming{
        .transport = *this,
        .gateway = gateway_,
        .call = {*gateway_.service, context_, head_.needs_leader, &waiting_},
        .method = head_.method,
        .deadline = deadline_,
        .json_request = json_ ? &json_->request : nullptr,
        .json_response = json_ ? &json_->response : nullptr};
    net::co_spawn(gateway_.executor, serve_call(incoming),
                  [this, owner = session_.shared_from_this()](const std::exception_ptr& error) {
                      end(error);
                  });
}

void GrpcCall::end(const std::exception_ptr& error) {
    if (error) {
        log_exception(error, "gRPC call");
        finish({GrpcCode::internal, "The call failed; see the log of this node."});
    }
    close_stream();
    clear(input_);
    is_running_ = false;
    if (!has_client_) {
        lose_client();
    }
}

// ---- requests

std::optional<std::size_t> GrpcCall::framed_bytes() const {
    const std::string_view rest = input_.rest();
    return rest.size() < grpc_prefix_bytes
               ? std::nullopt
               : std::optional(grpc_prefix_bytes + grpc_message_bytes(rest));
}

std::string_view GrpcCall::first_message() const {
    return input_.rest().substr(grpc_prefix_bytes, grpc_message_bytes(input_.rest()));
}

GrpcCall::Input GrpcCall::examine_body() {
    if (is_over()) {
        return Input::incomplete;
    }
    if (is_stream()) {
        return json_ ? examine_json() : Input::complete;
    }
    const Input input = json_ ? examine_json() : examine_first_message();
    if (input != Input::complete) {
        return input;
    }
    received_ns_ = system_clock().steady_ns();
    return json_ || !is_grpc_message_compressed(input_.rest()) ? input : Input::incomplete;
}

Task GrpcCall::receive_body() {
    if (is_over()) {
        co_return;
    }
    if (wanted_bytes_ > 0) {
        co_await make_room();
    } else if (!has_all_input_) {
        co_await changed_.wait();
    } else {  // only its compression keeps the body from being complete
        WaitingCharge charge(gateway_.service->charges(), Use::request, context_.account);
        const std::string request = co_await decompress_request(charge);
        input_.bytes.assign(grpc_prefix_for(request.size()).data(), grpc_prefix_bytes) += request;
        count(input_, input_.bytes.size());
    }
}

std::string_view GrpcCall::body() const {
    return json_ ? input_.rest() : is_stream() ? std::string_view() : first_message();
}

void GrpcCall::release_body() {
    if (json_) {
        clear(input_);
    } else {
        input_.charge.set(0);
    }
}

GrpcCall::Input GrpcCall::examine_first_message() {
    const std::string_view rest = input_.rest();
    const std::optional<std::size_t> framed = framed_bytes();
    if (framed) {
        Status status = head_.check_prefix(rest, request_bytes_max(gateway_.service->options()));
        if (status.code != GrpcCode::ok) {
            finish(std::move(status));
            return Input::incomplete;
        }
        if (*framed > strangers_request_bytes_max && !context_.caller.is_admitted()) {
            return Input::needs_token;
        }
    }
    const bool is_whole = framed && rest.size() >= *framed;
    if (is_stream() ? has_all_input_ && !is_whole && !rest.empty()
                    : (has_all_input_ && !is_whole) || (is_whole && rest.size() > *framed)) {
        finish({GrpcCode::invalid_argument,
                is_whole ? "This method takes only one request." : "The request is incomplete."});
        return Input::incomplete;
    }
    if (is_whole && is_grpc_message_compressed(rest) && !context_.caller.is_admitted() &&
        decompressed_bytes(first_message()) > strangers_request_bytes_max) {
        return Input::needs_token;
    }
    if (is_stream() ? is_whole || rest.empty() : is_whole && has_all_input_) {
        input_.deadline = TimePoint::max();
        return is_whole ? Input::complete : Input::incomplete;
    }
    // Announcing a large request costs nothing until a good part of the window is used.
    if (!is_whole && !has_room_ && rest.size() >= windowed_bytes_max / 4 &&
        *framed > windowed_bytes_max) {
        wanted_bytes_ = *framed;
    }
    expect_more_input();
    return Input::incomplete;
}

void GrpcCall::expect_more_input() {
    const GatewayOptions& options = gateway_.options;
    set_deadline(input_.deadline, input_began_ + milliseconds(options.body_timeout_ms) +
                                      options.time_for(input_.rest().size()));
}

Task GrpcCall::make_room() {
    const std::size_t bytes = std::exchange(wanted_bytes_, 0);
    const TimePoint began = std::chrono::steady_clock::now();
    input_.deadline = TimePoint::max();
    has_room_ = co_await input_.charge.take(bytes);
    if (!has_room_ || is_over()) {
        finish(overloaded_status());
        co_return;
    }
    input_.waiting_since = input_began_ = gateway_.now;  // the client couldn't send meanwhile
    if (!is_stream()) {
        add_waited(began, context_);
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
    const std::size_t bytes = decompressed_bytes(first_message());
    if (bytes > request_bytes_max(service.options())) {
        finish(request_too_large_status());
    }
    const std::size_t work_bytes = bytes + first_message().size();
    if (!is_over() && work_bytes > strangers_request_bytes_max) {
        const bool has_room = co_await charge.take(work_bytes);
        finish_unless_ok(has_room ? Status() : overloaded_status());
    }
    if (is_over()) {
        co_return std::string();
    }
    const std::string copy(first_message());  // more input can arrive meanwhile
    std::optional<std::string> content = co_await service.worker().run(
        work_bytes > Worker::small_request_bytes_max, [&copy] { return decompress(copy); });
    if (!content) {
        finish({GrpcCode::internal, "grpc: failed to decompress the message: it is no valid gzip"});
        co_return std::string();
    }
    co_return std::move(*content);
}

GrpcCall::Input GrpcCall::examine_json() {
    const std::size_t bytes_max = json_body_bytes_max(gateway_.service->options());
    const std::string_view length = json_->request.header("content-length");
    std::size_t announced_bytes = bytes_max;  // unless the header has a number
    std::from_chars(length.data(), length.data() + length.size(), announced_bytes);
    const std::size_t bytes = input_.bytes.size();
    if (bytes > strangers_request_bytes_max && !context_.caller.is_admitted()) {
        return Input::needs_token;
    }
    if (std::max(bytes, announced_bytes) > bytes_max) {
        finish(request_too_large_status());
        return Input::incomplete;
    }
    if (has_all_input_) {
        input_.deadline = TimePoint::max();
        return Input::complete;
    }
    if (!has_room_ && bytes >= windowed_bytes_max) {
        wanted_bytes_ = std::max(bytes, announced_bytes);
    }
    expect_more_input();
    return Input::incomplete;
}

// ---- streams

Task GrpcCall::serve_stream(std::shared_ptr<Stream> stream, std::vector<std::string> requests) {
    if (json_) {
        std::string framed;
        for (const std::string& request : requests) {
            framed.append(grpc_prefix_for(request.size()).data(), grpc_prefix_bytes) += request;
        }
        input_.bytes.swap(framed);
        count(input_, input_.bytes.size());
    }
    clear(output_);
    attach_stream(std::move(stream));
    return is_stream() ? exchange_messages() : send_pieces();
}

Task GrpcCall::send_pieces() {
    log(GrpcCode::ok, 0);
    if (!is_over()) {
        submit_headers();
        output_.waiting_since = gateway_.now;
    }
    while (!is_over()) {
        co_await changed_.wait();
    }
}

Task GrpcCall::exchange_messages() {
    if (!json_) {
        submit_headers();
        log(GrpcCode::ok, 0);
    }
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
        const Input input = examine_first_message();
        if (input == Input::complete && stream_->wants_request()) {
            co_await pass_request();
        } else if (input == Input::needs_token) {
            finish_unless_ok(co_await require_token(*gateway_.service, context_));
        } else if (wanted_bytes_ > 0) {
            co_await make_room();
        } else if (!is_over()) {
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
        stream_->take_request(first_message());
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
    if (stream_ && !head_.method->traits.is_open_to_all) {
        finish_unless_ok(review_token(*gateway_.service, context_.caller));
    }
}

}  // namespace cairn::server::etcd
