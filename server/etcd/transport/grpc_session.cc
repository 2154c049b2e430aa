#include "server/etcd/transport/grpc_session.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <exception>
#include <new>
#include <utility>

namespace cairn::server::etcd {
namespace {

using std::chrono::milliseconds;

constexpr std::size_t frame_header_bytes = 9;
constexpr std::size_t data_frame_bytes_max = 16 * 1024;  // as libnghttp2 makes them
constexpr std::size_t write_bytes_max = 128 * 1024;
constexpr std::size_t kept_output_bytes_max = 8 * 1024;  // between turns
// The calls' own windows bound what is buffered. If this one closed, one call would stall the rest.
constexpr std::int32_t connection_window_bytes = 16 << 20;

// A client can send this many frames that do no work, and then this many per second. It earns more
// with each call and each frame of a response: clients answer those with pings and window updates.
constexpr std::int64_t idle_frames_burst = 1000;
constexpr std::int64_t idle_frames_per_second = 100;
constexpr std::int64_t idle_frames_per_work = 4;

void require_success(int result) {
    if (result != 0) {
        throw std::bad_alloc();  // the arguments are constants
    }
}

std::string_view text_of_bytes(const std::uint8_t* bytes, std::size_t size) {
    return {reinterpret_cast<const char*>(bytes), size};
}

}  // namespace

struct GrpcSession::Callbacks {
    // No exception may pass through libnghttp2. A failure ends the connection.
    template <class Work>
    static int guarded(void* user, Work work) noexcept {
        try {
            work(*static_cast<GrpcSession*>(user));
            return 0;
        } catch (const std::exception& exception) {
            spdlog::error("gRPC session failed: {}", exception.what());
            return NGHTTP2_ERR_CALLBACK_FAILURE;
        }
    }

    template <class Work>
    static int with_call(void* user, std::int32_t stream_id, Work work) noexcept {
        return guarded(user, [&](GrpcSession& session) {
            if (void* call =
                    nghttp2_session_get_stream_user_data(session.http2_.get(), stream_id)) {
                work(*static_cast<GrpcCall*>(call));
            }
        });
    }

    static bool opens_call(const nghttp2_frame& frame) {
        return frame.hd.type == NGHTTP2_HEADERS && frame.headers.cat == NGHTTP2_HCAT_REQUEST;
    }

    static bool ends_stream(const nghttp2_frame_hd& frame) {
        return (frame.type == NGHTTP2_HEADERS || frame.type == NGHTTP2_DATA) &&
               (frame.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    }

    static int on_begin_frame(nghttp2_session* /*http2*/, const nghttp2_frame_hd* frame,
                              void* user) {
        return guarded(user, [&](GrpcSession& session) { session.note_frame(*frame); });
    }

    static int on_begin_headers(nghttp2_session* http2, const nghttp2_frame* frame, void* user) {
        return guarded(user, [&](GrpcSession& session) {
            // After GOAWAY a call must not run, since its client sends it again.
            if (opens_call(*frame) && !session.is_flooded_ && !session.is_going_away_) {
                session.frame_credit_ += idle_frames_per_work;
                GrpcCall& call = session.calls_.emplace_back(session, frame->hd.stream_id);
                call.place = std::prev(session.calls_.end());
                nghttp2_session_set_stream_user_data(http2, frame->hd.stream_id, &call);
            }
        });
    }

    static int on_header(nghttp2_session* /*http2*/, const nghttp2_frame* frame,
                         const std::uint8_t* name, std::size_t name_bytes,
                         const std::uint8_t* value, std::size_t value_bytes, std::uint8_t /*flags*/,
                         void* user) {
        return with_call(user, frame->hd.stream_id, [&](GrpcCall& call) {
            if (opens_call(*frame)) {
                call.take_header(text_of_bytes(name, name_bytes),
                                 text_of_bytes(value, value_bytes));
            }
        });
    }

    static int on_data(nghttp2_session* http2, std::uint8_t /*flags*/, std::int32_t stream_id,
                       const std::uint8_t* data, std::size_t bytes, void* user) {
        if (nghttp2_session_consume_connection(http2, bytes) != 0) {
            return NGHTTP2_ERR_CALLBACK_FAILURE;
        }
        return with_call(user, stream_id,
                         [&](GrpcCall& call) { call.take_data(text_of_bytes(data, bytes)); });
    }

    static int on_frame_received(nghttp2_session* /*http2*/, const nghttp2_frame* frame,
                                 void* user) {
        if (frame->hd.type == NGHTTP2_SETTINGS) {  // the preface is complete
            return guarded(user, [](GrpcSession& session) {
                if (!std::exchange(session.has_preface_, true)) {
                    session.begin_idling();
                }
            });
        }
        return with_call(user, frame->hd.stream_id, [&](GrpcCall& call) {
            if (opens_call(*frame)) {
                call.begin();
            }
            if (ends_stream(frame->hd)) {
                call.end_input();
            }
        });
    }

    static int on_frame_sent(nghttp2_session* http2, const nghttp2_frame* frame, void* user) {
        const std::int32_t stream_id = frame->hd.stream_id;
        if (frame->hd.type == NGHTTP2_DATA) {
            static_cast<GrpcSession*>(user)->frame_credit_ += idle_frames_per_work;
        }
        // RFC 9113 §8.1: the client needn't send the rest of its request.
        if (ends_stream(frame->hd) &&
            nghttp2_session_get_stream_remote_close(http2, stream_id) == 0) {
            return nghttp2_submit_rst_stream(http2, NGHTTP2_FLAG_NONE, stream_id, NGHTTP2_NO_ERROR);
        }
        return 0;
    }

    static int on_stream_closed(nghttp2_session* /*http2*/, std::int32_t stream_id,
                                std::uint32_t /*error*/, void* user) {
        return with_call(user, stream_id, [](GrpcCall& call) { call.lose_client(); });
    }

    // For data frames, which have no padding.
    static int send_data(nghttp2_session* /*http2*/, nghttp2_frame* /*frame*/,
                         const std::uint8_t* header, std::size_t bytes, nghttp2_data_source* source,
                         void* user) {
        return guarded(user, [&](GrpcSession& session) {
            session.output_ += text_of_bytes(header, frame_header_bytes);
            static_cast<Http2Stream*>(source->ptr)->write_data(bytes, session.output_);
        });
    }

    static nghttp2_session* new_session(GrpcSession& session) {
        nghttp2_session_callbacks* callbacks = nullptr;
        require_success(nghttp2_session_callbacks_new(&callbacks));
        const std::unique_ptr<nghttp2_session_callbacks, void (*)(nghttp2_session_callbacks*)>
            callbacks_owner(callbacks, nghttp2_session_callbacks_del);
        nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, on_begin_frame);
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
        nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame_received);
        nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
        nghttp2_session_callbacks_set_send_data_callback(callbacks, send_data);

        nghttp2_option* options = nullptr;
        require_success(nghttp2_option_new(&options));
        const std::unique_ptr<nghttp2_option, void (*)(nghttp2_option*)> options_owner(
            options, nghttp2_option_del);
        nghttp2_option_set_no_http_messaging(options, 1);  // see GrpcHead
        nghttp2_option_set_no_auto_window_update(options, 1);
        nghttp2_option_set_no_closed_streams(options, 1);
        // A client may well cancel thousands of watches at once. calls_max bounds the work of
        // cancelled calls, and note_frame() the other resets.
        nghttp2_option_set_stream_reset_rate_limit(options, UINT32_MAX, UINT32_MAX);

        nghttp2_session* http2 = nullptr;
        require_success(session.http2_memory_.new_session(&http2, callbacks, &session, options));
        return http2;
    }
};

void GrpcSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                        std::string_view received) {
    const Executor executor = gateway->executor;
    auto session = std::make_shared<GrpcSession>(std::move(gateway), std::move(socket));
    spawn(executor, read_all(std::move(session), std::string(received)), "gRPC session");
}

GrpcSession::GrpcSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : Connection(std::move(gateway), std::move(socket)),
      http2_(Callbacks::new_session(*this), nghttp2_session_del),
      frame_credit_(idle_frames_burst),
      credited_at_(gateway_->now),
      output_charge_(Use::response, account()),
      output_taken_(gateway_->executor),
      idle_deadline_(gateway_->now + milliseconds(gateway_->options.head_timeout_ms)) {
    context_.address = remote().address().to_string();
    context_.address_key = address_key(remote().address());
    context_.caller.set_certificate(socket_.common_name());
    context_.caller.set_certificate_origin(socket_.certificate_origin());
    // There is no SETTINGS_MAX_CONCURRENT_STREAMS: at that limit, a client's calls would wait
    // behind its watches. Calls beyond the node's limits get an error instead.
    const auto settings = std::to_array<nghttp2_settings_entry>(
        {{NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, grpc_header_bytes_max},
         {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}});
    require_success(
        nghttp2_submit_settings(http2_.get(), NGHTTP2_FLAG_NONE, settings.data(), settings.size()));
    require_success(nghttp2_session_set_local_window_size(http2_.get(), NGHTTP2_FLAG_NONE, 0,
                                                          connection_window_bytes));
    check_at(idle_deadline_);
    if (gateway_->draining) {
        go_away();
    }
}

// The calls use the other members as they end.
GrpcSession::~GrpcSession() {
    calls_.clear();
}

void GrpcSession::close() {
    Connection::close();
    Sender::unlink();
    output_taken_.notify();
    for (GrpcCall& call : calls_) {
        call.interrupt();
    }
}

void GrpcSession::expire() {
    const TimePoint now = gateway_->now;
    clear_deadline();
    if (is_closed() || is_finished_ || write_deadline_ <= now) {
        close();
        return;
    }
    check_at(write_deadline_);
    if (calls_.empty() && idle_deadline_ <= now) {
        // Clients would only connect again. TCP keepalives find those that are gone.
        if (has_preface_ && review_user()) {
            begin_idling();
        } else {
            go_away();
        }
    } else if (calls_.empty()) {
        check_at(idle_deadline_);
    }
    for (GrpcCall& call : calls_) {
        call.check_deadlines();
    }
}

void GrpcSession::evict(const Pressure& pressure) {
    Connection::evict(pressure);
    for (GrpcCall& call : calls_) {
        call.evict(pressure);
    }
}

void GrpcSession::drain() {
    go_away();
    for (GrpcCall& call : calls_) {
        touch(call);
    }
}

// An entry of the client's header table takes about four times its nominal size.
std::size_t GrpcSession::buffer_bytes() const {
    return 4 * nghttp2_session_get_hd_inflate_dynamic_table_size(http2_.get()) +
           header_block_bytes_ + without(output_.capacity(), output_charge_.bytes()) +
           Http2Memory::large_page_bytes();
}

void GrpcSession::trim() {
    if (output_.empty() && nghttp2_session_want_write(http2_.get()) == 0) {
        std::string().swap(output_);
        http2_memory_.trim();
    }
}

bool GrpcSession::review_user() {
    context_.caller.refresh(gateway_->service->view().tokens);
    if (context_.caller.is_admitted() && !has_user_ && socket_.slot().is_taken() &&
        take_slot(context_, ExcessConnections::Purpose::refused)) {
        go_away();
    }
    return context_.caller.is_admitted();
}

void GrpcSession::review_access() {
    if (account()->user == unauthenticated_user) {
        review_user();
    }
    for (GrpcCall& call : calls_) {
        call.review_access();
    }
}

// Clients repeat the calls that they have sent meanwhile on another connection.
void GrpcSession::go_away() {
    if (!is_closed() && !std::exchange(is_going_away_, true)) {
        check(nghttp2_submit_goaway(http2_.get(), NGHTTP2_FLAG_NONE,
                                    nghttp2_session_get_last_proc_stream_id(http2_.get()),
                                    NGHTTP2_NO_ERROR, nullptr, 0));
        wake();
    }
}

Task GrpcSession::read_all(std::shared_ptr<GrpcSession> self, std::string input) {
    GrpcSession& session = *self;
    // OpenSSL reads ahead, so with TLS a small buffer costs no further system call.
    const std::size_t input_bytes = session.socket_.is_secure() ? 511 : 4095;
    // Also after an exception.
    const auto end = [](GrpcSession* ended) {
        ended->close();
        for (auto next = ended->calls_.begin(); next != ended->calls_.end();) {
            (next++)->lose_client();
        }
    };
    const std::unique_ptr<GrpcSession, decltype(end)> ender(&session, end);
    session.take_input(input);
    input = std::string(input_bytes, '\0');
    while (!session.is_closed()) {
        if (session.is_backed_up()) {
            co_await session.output_taken_.wait();
            continue;
        }
        const auto [error, bytes] =
            co_await session.socket_.async_read_some(net::buffer(input), as_value);
        if (error || session.is_closed()) {
            break;
        }
        session.gateway_->statistics->received_bytes.add(bytes);
        session.take_input({input.data(), bytes});
        if (bytes == input.size() && !session.is_closed()) {
            session.read_more();
        }
    }
}

// Data frames stop at a full output. What goes beyond it answers what the client sends.
bool GrpcSession::is_backed_up() const {
    return output_.size() > small_buffer_bytes_max &&
           output_.size() > 2 * output_bytes_max() + data_frame_bytes_max;
}

std::size_t GrpcSession::output_bytes_max() const {
    return account()->is_over(Use::response) ? small_buffer_bytes_max : write_bytes_max;
}

// On the stack, so that connections need only a small buffer.
void GrpcSession::read_more() {
    std::array<char, 64 * 1024> buffer;
    boost::system::error_code error;  // the next read gets it again
    const std::size_t bytes = socket_.read_some(net::buffer(buffer), error);
    gateway_->statistics->received_bytes.add(bytes);
    take_input({buffer.data(), bytes});
}

void GrpcSession::take_input(std::string_view bytes) {
    if (is_finished_ || is_flooded_ || is_closed()) {
        return;
    }
    if (nghttp2_session_mem_recv(http2_.get(), reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                 bytes.size()) < 0) {
        close();
        return;
    }
    if (is_flooded_) {
        check(nghttp2_session_terminate_session(http2_.get(), NGHTTP2_ENHANCE_YOUR_CALM));
    }
    serve();
    if (!output_.empty() || nghttp2_session_want_read(http2_.get()) == 0) {
        wake();
    }
}

void GrpcSession::note_frame(const nghttp2_frame_hd& frame) {
    if (frame.type == NGHTTP2_HEADERS || frame.type == NGHTTP2_CONTINUATION) {
        header_block_bytes_ =
            (frame.type == NGHTTP2_HEADERS ? 0 : header_block_bytes_) + frame.length;
        is_flooded_ = is_flooded_ || header_block_bytes_ > 2 * grpc_header_bytes_max;
    }
    // A call can end each direction once, however long it has been open.
    const bool is_ending = frame.type == NGHTTP2_RST_STREAM || Callbacks::ends_stream(frame);
    if ((frame.type == NGHTTP2_DATA && frame.length > 0) ||
        (is_ending && nghttp2_session_get_stream_user_data(http2_.get(), frame.stream_id))) {
        return;
    }
    if (--frame_credit_ < 0) {
        const auto rested = std::chrono::duration_cast<milliseconds>(
            gateway_->now - std::exchange(credited_at_, gateway_->now));
        frame_credit_ +=
            std::min(idle_frames_burst, rested.count() * idle_frames_per_second / 1000);
        is_flooded_ = is_flooded_ || frame_credit_ < 0;
    }
}

void GrpcSession::serve() {
    AutoUnlinkList<Http2Stream> due;
    due.swap(touched_);
    while (!due.empty()) {
        Http2Stream& call = due.front();
        due.pop_front();
        call.proceed();
    }
    full_output_bytes_ = is_blocked_ ? small_buffer_bytes_max : output_bytes_max();
    while (!is_closed()) {
        const std::uint8_t* frame = nullptr;
        const ssize_t bytes = nghttp2_session_mem_send(http2_.get(), &frame);
        if (bytes < 0) {
            close();
        } else if (bytes == 0) {
            break;
        } else {
            output_ += text_of_bytes(frame, static_cast<std::size_t>(bytes));
        }
    }
    if (is_blocked_) {
        count_output();
    }
}

void GrpcSession::count_output() {
    output_charge_.set_account(account());
    const std::size_t bytes = output_.empty() ? 0 : output_.capacity();
    output_charge_.set(bytes - std::min(bytes, small_buffer_bytes_max));
}

void GrpcSession::take_turn() {
    serve();
    const bool has_more = is_output_full();
    if (is_closed() || is_blocked_) {
        return;
    }
    write_output();
    if (has_more) {
        wake();
    }
    if (is_closed() || !output_.empty() || nghttp2_session_want_write(http2_.get()) != 0) {
        return;
    }
    if (output_.capacity() > kept_output_bytes_max) {
        std::string().swap(output_);
    }
    // Closing at once would reset the connection, and the client could lose the last frames.
    if (nghttp2_session_want_read(http2_.get()) == 0) {
        is_finished_ = true;
        socket_.shutdown_send();
        set_deadline(milliseconds(gateway_->options.linger_timeout_ms));
    }
}

void GrpcSession::write_output() {
    if (output_.empty()) {
        return;
    }
    boost::system::error_code error;
    const std::size_t written = socket_.write_some(std::array{net::buffer(output_)}, error);
    if (error && error != net::error::would_block) {
        close();
        return;
    }
    output_.erase(0, written);
    count_output();
    output_taken_.notify();
    if (output_.empty()) {
        write_deadline_ = TimePoint::max();
        stop_waiting_for_client();
        return;
    }
    if (written > 0 || write_deadline_ == TimePoint::max()) {
        write_deadline_ = gateway_->now + milliseconds(gateway_->options.write_timeout_ms);
        check_at(write_deadline_);
        wait_for_client();
    }
    is_blocked_ = true;
    socket_.async_wait(Socket::wait_write,
                       [self = shared_from_this()](const boost::system::error_code& failure) {
                           self->is_blocked_ = false;
                           if (failure) {
                               self->close();
                           } else {
                               self->wake();
                           }
                       });
}

Status GrpcSession::admit(const GrpcHead& head, Context& context, std::optional<Charge>& charge) {
    const Service& service = *gateway_->service;
    context_.caller.choose_store(head.store);
    context_.caller.set_forwarded(head.is_forwarded);
    service.identify(context_.caller, token_in(head.token));
    context.caller = context_.caller;
    context.address = context_.address;
    context.address_key = context_.address_key;
    context.account = service.open_account(context_);
    // The first valid token keeps the slot: losing it would end the calls of all tokens.
    if (!has_user_) {
        using Purpose = ExcessConnections::Purpose;
        const bool is_probe =
            context.route == health_path || context.route.ends_with(".Health/Check");
        const std::optional<Problem> surplus =
            take_slot(context, is_probe ? Purpose::monitoring : Purpose::refused);
        if (surplus || !socket_.slot().is_taken()) {
            go_away();
        }
        if (surplus) {
            return {GrpcCode::unavailable, surplus->detail};
        }
        has_user_ = context.caller.is_admitted();
    }
    // Streams count like watches, so that they leave room for other calls.
    const bool is_stream = head.method != nullptr && head.method->open != nullptr;
    const bool lasts = is_stream || (head.method != nullptr && head.method->traits.waits);
    Charge taken(lasts ? Use::watch : Use::call, context.account);
    if ((!lasts && call_count_ == calls_max) ||
        !taken.try_set(is_stream ? 2 * call_charge_bytes : call_charge_bytes)) {
        return overloaded_status();
    }
    call_count_ += lasts ? 0 : 1;
    charge.emplace(std::move(taken));
    return {};
}

void GrpcSession::check(int result) {
    if (result != 0) {
        spdlog::error("gRPC session failed: {}", nghttp2_strerror(result));
        close();
    }
}

void GrpcSession::wake() {
    if (!is_closed() && !is_finished_) {
        gateway_->turns.line_up(*this, account()->store);
    }
}

void GrpcSession::touch(Http2Stream& call) {
    call.unlink();
    touched_.push_back(call);
    wake();
}

void GrpcSession::remove(GrpcCall& call) {
    calls_.erase(call.place);
    if (calls_.empty()) {
        check_at(idle_deadline_);
    }
}

void GrpcSession::begin_idling() {
    idle_deadline_ = gateway_->now + milliseconds(gateway_->options.idle_timeout_ms);
    check_at(idle_deadline_);
}

void GrpcSession::check_at(TimePoint time) {
    if (time < deadline() && !is_finished_) {
        set_deadline_at(time);
    }
}

}  // namespace cairn::server::etcd
