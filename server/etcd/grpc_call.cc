#include "server/etcd/grpc_call.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <exception>
#include <utility>

#include "server/base/clock.h"
#include "server/etcd/grpc_session.h"
#include "server/etcd/transport.h"

namespace cairn::server::etcd {
namespace {

using std::chrono::milliseconds;

// A request up to this size always fits into its stream's window: libnghttp2 renews a window when
// half of it is used.
constexpr std::size_t windowed_bytes_max = NGHTTP2_INITIAL_WINDOW_SIZE / 2;
// Buffers up to this size are part of what any call costs.
constexpr std::size_t free_buffer_bytes_max = 1024;

Status deadline_status() {
    return {GrpcCode::deadline_exceeded, "context deadline exceeded"};
}

// The name has static storage.
nghttp2_nv header_field(std::string_view name, std::string_view value) {
    const auto bytes = [](std::string_view text) {
        return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));  // only read
    };
    return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

}  // namespace

GrpcCall::Buffer::Buffer(GrpcCall& call, Budget& budget)
    : memory(call.session_, budget, [this, &call] { return call.evict(*this); }) {}

GrpcCall::GrpcCall(GrpcSession& session, std::int32_t stream_id)
    : session_(session),
      gateway_(session.gateway()),
      stream_id_(stream_id),
      changed_(gateway_.executor),
      input_(*this, gateway_.memory),
      input_began_(gateway_.now),
      output_(*this, gateway_.memory) {
    context_.method = "POST";
    context_.route = no_route;
    context_.room = &output_.memory;
    set_deadline(input_.deadline, gateway_.now + milliseconds(gateway_.options.head_timeout_ms));
}

GrpcCall::~GrpcCall() {
    close_stream();
    clear(input_);
    clear(output_);
    session_.call_count_ -= hold_ && !is_stream() && !head_.method->waits ? 1 : 0;
}

void GrpcCall::begin() {
    if (is_over()) {
        return;
    }
    context_.route = head_.method != nullptr ? head_.method->grpc_path : no_route;
    context_.request_id = std::move(head_.request_id);
    context_.trace_id = std::move(head_.trace_id);
    Status status = head_.check();
    if (status.code == GrpcCode::ok) {
        status = session_.admit(head_, context_, hold_);
    }
    if (status.code != GrpcCode::ok) {
        finish(std::move(status));
        return;
    }
    input_.memory.set_user(context_.user());
    output_.memory.set_user(context_.user());
    if (is_stream()) {
        input_.deadline = TimePoint::max();
    }
    if (head_.timeout_ms) {
        deadline_ = deadline_after(*head_.timeout_ms);
        if (is_stream()) {
            session_.check_at(deadline_);
        } else {
            set_timeout(*head_.timeout_ms, *gateway_.service, context_);
        }
    }
    session_.touch(*this);
}

void GrpcCall::take_data(std::string_view bytes) {
    if (is_over()) {
        return;
    }
    if (input_.rest().empty() && is_stream()) {
        input_began_ = gateway_.now;
    }
    input_.bytes += bytes;
    // What prepare_large() has got stays.
    const std::size_t size = input_.bytes.size();
    const std::size_t held = input_.memory.bytes();
    if (!(held > 0 ? input_.memory.hold(std::max(size, held)) : count(input_, size))) {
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
    input_.memory.cancel();
    output_.memory.cancel();
    changed_.notify();
    waiting_.is_client_gone = true;
    waiting_.notify();
}

bool GrpcCall::is_over() const {
    return status_ || !has_client_ || is_reset_ || session_.is_closed();
}

void GrpcCall::proceed() {
    if (has_sent_headers_ && has_client_ && !session_.is_closed()) {
        nghttp2_session_resume_data(session_.http2_.get(), stream_id_);  // fails unless it waits
    }
    if (is_running_) {
        waiting_.notify();
        changed_.resume();
    } else if (hold_ && !is_over() && !std::exchange(has_begun_, true)) {
        is_running_ = true;
        spawn(gateway_.executor, run(session_.shared_from_this(), *this), "gRPC call");
    }
}

Task GrpcCall::run(std::shared_ptr<GrpcSession> /*owner*/, GrpcCall& call) {
    try {
        if (call.is_stream()) {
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
        Status status = check_grpc_prefix(rest, request_bytes_max(gateway_.service->options()));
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
    const GatewayOptions& options = gateway_.options;
    set_deadline(input_.deadline, input_began_ + milliseconds(options.body_timeout_ms) +
                                      options.time_for(rest.size()));
    return Input::incomplete;
}

Task GrpcCall::prepare_large(Input input) {
    if (input == Input::of_stranger) {
        finish_unless_ok(co_await require_token(*gateway_.service, context_));
        co_return;
    }
    const std::size_t framed = *framed_bytes();
    const TimePoint began = std::chrono::steady_clock::now();
    input_.deadline = TimePoint::max();
    has_room_ = co_await input_.memory.grow_to(framed, gateway_.options.large_bodies_read_max);
    if (!has_room_ || is_over()) {
        finish(overloaded_status());
        co_return;
    }
    input_began_ = gateway_.now;  // the client couldn't send meanwhile
    if (!is_stream()) {
        add_waited(began);
    }
    input_.bytes.reserve(input_.used + framed);
    // Twice the size, because up to half of a window can be used and not yet renewed.
    nghttp2_session* const http2 = session_.http2_.get();
    const auto window_bytes = static_cast<std::int32_t>(2 * framed);
    if (window_bytes > nghttp2_session_get_stream_effective_local_window_size(http2, stream_id_)) {
        session_.check(nghttp2_session_set_local_window_size(http2, NGHTTP2_FLAG_NONE, stream_id_,
                                                             window_bytes));
    }
    session_.wake();
}

void GrpcCall::add_waited(TimePoint began) {
    context_.waited_ms += static_cast<int>(
        std::chrono::duration_cast<milliseconds>(std::chrono::steady_clock::now() - began).count());
}

Task GrpcCall::call_method() {
    Service& service = *gateway_.service;
    const Method& method = *head_.method;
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
    const std::size_t bytes = input_.bytes.size();
    // The leader accepts only so many large writes at a time.
    std::optional<MessageMemory> work;
    if (!is_over() && bytes > gateway_.options.uncounted_bytes_max) {
        const TimePoint began = std::chrono::steady_clock::now();
        work.emplace(session_, gateway_.work, nullptr).set_user(context_.user());
        const bool has_room = co_await work->grow_to(bytes);
        if (has_room) {
            count(input_, 3 * bytes);  // with the value in it, and the command for the log
            output_.memory.set_request_bytes(3 * bytes);
            add_waited(began);
        } else {
            finish(overloaded_status());
        }
    }
    if (is_over()) {
        if (status_) {  // the refusal stands, with or without its line
            std::ignore = co_await settle_failure(service, context_, method, *status_);
        }
        co_return;
    }
    if (method.waits) {
        work.reset();  // other large writes would wait as long as this call
        waiting_ = {gateway_.service, deadline_};
    }
    Call call{service, context_, head_.needs_leader, &waiting_};
    Reply reply = co_await method.call(call, input_.rest().substr(grpc_prefix_bytes));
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

Task GrpcCall::serve_stream() {
    finish_unless_ok(co_await require_token(*gateway_.service, context_));
    if (!is_over() && !gateway_.draining) {
        stream_ =
            head_.method->open({*gateway_.service, context_, head_.needs_leader}, gateway_.service);
        stream_->on_ready = [this] { session_.touch(*this); };
        submit_headers();
        log(GrpcCode::ok, 0);
    }
    bool has_ended_requests = false;
    while (!is_over()) {
        if (gateway_.draining) {
            finish(stopped_status());
            break;
        }
        const Input input = examine_input();
        if (input == Input::complete && stream_->wants_request()) {
            const std::size_t framed = *framed_bytes();
            stream_->take_request(input_.rest().substr(0, framed).substr(grpc_prefix_bytes));
            drop_request(framed);
        } else if (input == Input::complete || input == Input::incomplete) {
            if (has_all_input_ && input_.rest().empty() &&
                !std::exchange(has_ended_requests, true)) {
                stream_->end_requests();
                session_.touch(*this);
            }
            co_await changed_.wait();
        } else if (input != Input::refused) {
            co_await prepare_large(input);
        }
    }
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

// ---- responses

void GrpcCall::respond(std::string message) {
    if (message.size() > INT32_MAX) {
        finish({GrpcCode::resource_exhausted, "The response is larger than 2 GiB; set a limit."});
        return;
    }
    if (is_over()) {
        log(GrpcCode::ok, 0);
        return;
    }
    if (!count(output_, message.capacity()) && !is_result_of_write(context_)) {
        finish(overloaded_status());
        return;
    }
    log(GrpcCode::ok, message.size());
    output_.bytes = std::move(message);
    prefix_bytes_left_ = grpc_prefix_bytes;
    submit_headers();
    finish({});
}

void GrpcCall::finish(Status status) {
    log(status.code, 0);
    if (is_over()) {
        return;
    }
    status_ = std::move(status);
    input_.deadline = TimePoint::max();
    if (has_sent_headers_) {
        wait_for_reader();
    } else {
        clear(output_);
        submit_status();
    }
    input_.memory.cancel();
    session_.touch(*this);
}

void GrpcCall::finish_unless_ok(Status status) {
    if (status.code != GrpcCode::ok) {
        finish(std::move(status));
    }
}

void GrpcCall::submit_headers() {
    has_sent_headers_ = true;
    nghttp2_session* const http2 = session_.http2_.get();
    // Calls take turns frame by frame. By default, each would wait for all older ones.
    const nghttp2_extpri priority{NGHTTP2_EXTPRI_DEFAULT_URGENCY, 1};
    session_.check(nghttp2_session_change_extpri_stream_priority(http2, stream_id_, &priority, 1));
    const std::array fields{header_field(":status", "200"),
                            header_field("content-type", "application/grpc")};
    const nghttp2_data_provider provider{{.ptr = this}, read_data};
    session_.check(
        nghttp2_submit_response(http2, stream_id_, fields.data(), fields.size(), &provider));
    session_.wake();
}

// As trailers, or with the headers if there was no message.
void GrpcCall::submit_status() {
    nghttp2_session* const http2 = session_.http2_.get();
    const std::string code = std::to_string(static_cast<int>(status_->code));
    const std::string message = encode_grpc_message(status_->message);
    const std::array fields{header_field(":status", head_.http_status()),
                            header_field("content-type", "application/grpc"),
                            header_field("grpc-status", code),
                            header_field("grpc-message", message)};
    const std::size_t count = fields.size() - (message.empty() ? 1 : 0);
    session_.check(has_sent_headers_
                       ? nghttp2_submit_trailer(http2, stream_id_, &fields[2], count - 2)
                       : nghttp2_submit_response(http2, stream_id_, fields.data(), count, nullptr));
}

ssize_t GrpcCall::read_data(nghttp2_session* /*http2*/, std::int32_t /*stream_id*/,
                            std::uint8_t* /*unused*/, std::size_t bytes_max, std::uint32_t* flags,
                            nghttp2_data_source* source, void* /*user*/) noexcept {
    try {
        return static_cast<GrpcCall*>(source->ptr)->prepare_data(bytes_max, *flags);
    } catch (const std::exception& exception) {
        spdlog::error("gRPC call failed: {}", exception.what());
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // resets the stream
    }
}

// Called only while the client's windows have room, so a stream is read at the client's pace.
ssize_t GrpcCall::prepare_data(std::size_t bytes_max, std::uint32_t& flags) {
    if (session_.is_output_full()) {
        return NGHTTP2_ERR_PAUSE;
    }
    if (stream_ && !status_ && output_.rest().empty()) {
        take_responses(bytes_max);
    }
    const std::size_t unsent = prefix_bytes_left_ + output_.rest().size();
    if (status_ && unsent <= bytes_max) {
        flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        submit_status();
    } else if (unsent == 0) {
        return NGHTTP2_ERR_DEFERRED;
    }
    flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    return static_cast<ssize_t>(std::min(unsent, bytes_max));
}

void GrpcCall::take_responses(std::size_t bytes_wanted) {
    // One change can be for thousands of streams. While memory is short, they go one at a time.
    // Renewals of leases are small, and can't wait.
    if (session_.counted_streams_ > 0 && output_.memory.is_short() &&
        !head_.path().ends_with("/LeaseKeepAlive")) {
        if (!is_linked()) {
            session_.starved_.push_back(*this);
            session_.check_at(gateway_.now);
        }
        return;
    }
    std::string& bytes = output_.bytes;
    std::optional<Status> status;
    while (bytes.size() < bytes_wanted) {
        const std::size_t before = bytes.size();
        bytes.resize(before + grpc_prefix_bytes);
        if (!stream_->next(bytes)) {
            bytes.resize(before);
            status = stream_->end();
            break;
        }
        std::ranges::copy(grpc_prefix_for(bytes.size() - before - grpc_prefix_bytes),
                          &bytes[before]);
    }
    if (bytes.size() > bytes_wanted) {
        if (!count(output_, bytes.capacity())) {
            overdraft_ = session_.streams_.overdraw(gateway_, context_.user(), bytes.capacity());
            if (!overdraft_) {
                clear(output_);
                status = {GrpcCode::unavailable, std::string(too_much_buffered)};
            }
        }
        is_counted_stream_ = output_.memory.bytes() > 0;
        session_.counted_streams_ += is_counted_stream_ ? 1 : 0;
    }
    if (status) {
        finish(std::move(*status));
    }
}

void GrpcCall::write_data(std::size_t bytes, std::string& out) {
    const std::size_t of_prefix = std::min(bytes, prefix_bytes_left_);
    out.append(
        grpc_prefix_for(output_.bytes.size()).data() + grpc_prefix_bytes - prefix_bytes_left_,
        of_prefix);
    prefix_bytes_left_ -= of_prefix;
    out += output_.rest().substr(0, bytes - of_prefix);
    output_.used += bytes - of_prefix;
    if (prefix_bytes_left_ == 0 && output_.rest().empty()) {
        clear(output_);
    }
    if (status_ || !output_.bytes.empty()) {
        wait_for_reader();
    }
}

void GrpcCall::close_stream() {
    if (stream_) {
        std::exchange(stream_, nullptr)->close();
    }
}

// ---- memory and time

bool GrpcCall::count(Buffer& buffer, std::size_t bytes) {
    std::size_t& of_session = session_.uncounted_bytes_;
    of_session -= std::exchange(buffer.uncounted_bytes, 0);
    if (bytes <= free_buffer_bytes_max) {
        return buffer.memory.hold(0);
    }
    if (of_session + bytes <= gateway_.options.uncounted_bytes_max) {
        buffer.uncounted_bytes = bytes;
        of_session += bytes;
        return buffer.memory.hold(0);
    }
    return buffer.memory.hold(bytes);
}

void GrpcCall::clear(Buffer& buffer) {
    std::string().swap(buffer.bytes);
    buffer.used = 0;
    buffer.deadline = TimePoint::max();
    count(buffer, 0);
    if (&buffer == &output_ && std::exchange(is_counted_stream_, false)) {
        overdraft_ = nullptr;
        --session_.counted_streams_;
        session_.retry_starved();
    }
}

void GrpcCall::wait_for_reader() {
    set_deadline(output_.deadline, gateway_.now + milliseconds(gateway_.options.write_timeout_ms));
}

void GrpcCall::set_deadline(TimePoint& deadline, TimePoint time) {
    deadline = time;
    session_.check_at(time);
}

bool GrpcCall::evict(const Buffer& buffer) {
    if (buffer.deadline != TimePoint::max()) {
        is_evicted_ = true;
        session_.check_at(gateway_.now);
    }
    return is_evicted_;
}

void GrpcCall::check_deadlines() {
    const TimePoint now = gateway_.now;
    if (!has_client_ || is_reset_ || session_.is_closed()) {
        return;
    }
    // A client may leave a stream unread for as long as nobody needs its memory.
    if (output_.deadline <= now && !status_ && !(is_counted_stream_ && output_.memory.is_short())) {
        wait_for_reader();
    }
    if (is_evicted_ || output_.deadline <= now) {
        // Clients resume their watches after this code.
        is_reset_ = true;
        session_.check(nghttp2_submit_rst_stream(session_.http2_.get(), NGHTTP2_FLAG_NONE,
                                                 stream_id_, NGHTTP2_INTERNAL_ERROR));
        session_.wake();
        return;
    }
    if (input_.deadline <= now) {
        finish({GrpcCode::deadline_exceeded,
                "The request took too long to arrive (--client-timeout-ms)."});
    } else if (is_stream() && deadline_ <= now) {
        finish(deadline_status());
    }
    const bool has_deadline = is_stream() && !status_;
    session_.check_at(
        std::min({input_.deadline, output_.deadline, has_deadline ? deadline_ : TimePoint::max()}));
}

void GrpcCall::review_access() {
    if (stream_) {
        finish_unless_ok(review_token(*gateway_.service, context_.caller));
    }
}

void GrpcCall::log(GrpcCode code, std::size_t bytes) {
    if (!std::exchange(is_logged_, true)) {
        log_call(
            session_, context_,
            {.target = head_.path(), .code = code, .bytes = bytes, .received_ns = received_ns_});
    }
}

}  // namespace cairn::server::etcd
