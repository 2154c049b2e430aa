#include "server/etcd/transport/http2_stream.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <exception>
#include <utility>
#include <vector>

#include "server/etcd/transport/grpc_session.h"
#include "server/etcd/transport/json_routes.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

using std::chrono::milliseconds;

// Buffers up to this size are part of what any call costs.
constexpr std::size_t free_buffer_bytes_max = 1024;

// The name has static storage.
nghttp2_nv header_field(std::string_view name, std::string_view value) {
    const auto bytes = [](std::string_view text) {
        return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));  // only read
    };
    return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

}  // namespace

Http2Stream::Http2Stream(GrpcSession& session, std::int32_t stream_id)
    : session_(session),
      gateway_(session.gateway()),
      stream_id_(stream_id),
      input_(gateway_.service->charges(), Use::request, session.account()),
      output_(gateway_.service->charges(), Use::response, session.account()) {}

Http2Stream::~Http2Stream() {
    close_stream();
}

bool Http2Stream::is_over() const {
    return status_ || !has_client_ || is_reset_ || session_.is_closed();
}

Status Http2Stream::early_end() const {
    return is_over() ? status_.value_or(Status{GrpcCode::cancelled}) : Status();
}

// ---- responses

void Http2Stream::respond(std::string message) {
    if (is_over()) {
        log(GrpcCode::ok, 0);
        return;
    }
    count(output_, message.capacity());
    log(GrpcCode::ok, message.size());
    output_.bytes = std::move(message);
    prefix_bytes_left_ = json_ ? 0 : grpc_prefix_bytes;
    submit_headers();
    finish({});
}

void Http2Stream::respond_with_json(GrpcCode code) {
    std::string& body = json_->response.body;
    if (json_->request.method == "HEAD") {
        body.clear();
    }
    log(code, body.size());
    if (!is_over()) {
        clear(output_);
        output_.bytes = std::move(body);
        count(output_, output_.bytes.size());
        submit_headers();
        finish({});
    }
}

void Http2Stream::finish(Status status) {
    if (stream_ && stream_->rest_bytes() > 0 && !is_over()) {
        reset();  // a status can't follow a part of a message
        return;
    }
    if (json_ && !has_sent_headers_ && !is_over()) {
        if (status.code != GrpcCode::ok) {
            set_json_error(status, json_->response);
        }
        respond_with_json(status.code);
        status_ = std::move(status);
        return;
    }
    log(status.code, 0);
    if (is_over()) {
        return;
    }
    status_ = std::move(status);
    input_.deadline = TimePoint::max();
    if (json_ && status_->code != GrpcCode::ok) {
        output_.bytes += format_json_stream_error(*status_);
    }
    if (has_sent_headers_) {
        wait_for_reader();
        output_.waiting_since = std::min(output_.waiting_since, gateway_.now);
    } else {
        clear(output_);
        submit_status();
    }
    input_.charge.cancel();
    session_.touch(*this);
}

void Http2Stream::finish_unless_ok(Status status) {
    if (status.code != GrpcCode::ok) {
        finish(std::move(status));
    }
}

void Http2Stream::submit_headers() {
    has_sent_headers_ = true;
    nghttp2_session* const http2 = session_.http2_.get();
    // Calls take turns frame by frame. By default, each would wait for all older ones.
    const nghttp2_extpri priority{NGHTTP2_EXTPRI_DEFAULT_URGENCY, 1};
    session_.check(nghttp2_session_change_extpri_stream_priority(http2, stream_id_, &priority, 1));
    const nghttp2_data_provider provider{{.ptr = this}, read_data};
    if (json_) {
        submit_json_headers(provider);
    } else {
        const std::array fields{header_field(":status", "200"),
                                header_field("content-type", "application/grpc")};
        session_.check(
            nghttp2_submit_response(http2, stream_id_, fields.data(), fields.size(), &provider));
    }
    session_.wake();
}

void Http2Stream::submit_json_headers(const nghttp2_data_provider& provider) {
    HttpResponse& response = json_->response;
    const std::string status = std::to_string(response.status);
    std::vector fields{header_field(":status", status), header_field("date", http_date()),
                       header_field("content-type", response.content_type)};
    for (const auto& [name, value] : response.headers()) {
        // libnghttp2 copies the name, in lower case.
        fields.emplace_back(header_field(name, value)).flags = NGHTTP2_NV_FLAG_NONE;
    }
    session_.check(nghttp2_submit_response(session_.http2_.get(), stream_id_, fields.data(),
                                           fields.size(), &provider));
}

// As trailers, or with the headers if there was no message.
void Http2Stream::submit_status() {
    nghttp2_session* const http2 = session_.http2_.get();
    const std::string code = std::to_string(static_cast<int>(status_->code));
    const std::string message = encode_grpc_message(status_->message);
    const std::array fields{header_field(":status", head_.http_status()),
                            header_field("content-type", "application/grpc"),
                            header_field("grpc-accept-encoding", "gzip"),
                            header_field("grpc-status", code),
                            header_field("grpc-message", message)};
    const std::size_t count = fields.size() - (message.empty() ? 1 : 0);
    session_.check(has_sent_headers_
                       ? nghttp2_submit_trailer(http2, stream_id_, &fields[3], count - 3)
                       : nghttp2_submit_response(http2, stream_id_, fields.data(), count, nullptr));
}

ssize_t Http2Stream::read_data(nghttp2_session* /*http2*/, std::int32_t /*stream_id*/,
                               std::uint8_t* /*unused*/, std::size_t bytes_max,
                               std::uint32_t* flags, nghttp2_data_source* source,
                               void* /*user*/) noexcept {
    try {
        return static_cast<Http2Stream*>(source->ptr)->prepare_data(bytes_max, *flags);
    } catch (const std::exception& exception) {
        spdlog::error("gRPC call failed: {}", exception.what());
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // resets the stream
    }
}

// Called only while the client's windows have room, so a stream is read at the client's pace.
ssize_t Http2Stream::prepare_data(std::size_t bytes_max, std::uint32_t& flags) {
    if (session_.is_output_full()) {
        return NGHTTP2_ERR_PAUSE;
    }
    if (stream_ && !status_ && output_.rest().empty()) {
        take_responses(bytes_max);
    }
    if (is_reset_) {
        return NGHTTP2_ERR_DEFERRED;
    }
    const std::size_t unsent = prefix_bytes_left_ + output_.rest().size();
    if (status_ && unsent <= bytes_max) {
        flags |= NGHTTP2_DATA_FLAG_EOF;
        if (!json_) {
            flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
            submit_status();
        }
    } else if (unsent == 0) {
        return NGHTTP2_ERR_DEFERRED;
    }
    flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    return static_cast<ssize_t>(std::min(unsent, bytes_max));
}

void Http2Stream::take_responses(std::size_t bytes_wanted) {
    std::string& bytes = output_.bytes;
    std::optional<Status> status;
    while (bytes.size() < bytes_wanted) {
        const std::size_t before = bytes.size();
        const bool has_prefix = !json_ && stream_->rest_bytes() == 0;
        bytes.resize(before + (has_prefix ? grpc_prefix_bytes : 0));
        if (!stream_->next(bytes)) {
            bytes.resize(before);
            status = stream_->end();
            break;
        }
        if (has_prefix) {
            const std::size_t message_bytes =
                bytes.size() - before - grpc_prefix_bytes + stream_->rest_bytes();
            std::ranges::copy(grpc_prefix_for(message_bytes), &bytes[before]);
        }
    }
    if (bytes.size() > bytes_wanted) {
        count(output_, bytes.capacity());
    }
    output_.waiting_since = bytes.empty() ? TimePoint::max() : gateway_.now;
    if (status) {
        finish(std::move(*status));
    }
}

void Http2Stream::write_data(std::size_t bytes, std::string& out) {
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
    output_.waiting_since = gateway_.now;  // until the stream is asked, and has nothing
}

void Http2Stream::attach_stream(std::shared_ptr<Stream> stream) {
    stream_ = std::move(stream);
    stream_->on_ready = [this] {
        output_.waiting_since = std::min(output_.waiting_since, gateway_.now);
        session_.touch(*this);
    };
}

void Http2Stream::close_stream() {
    if (stream_) {
        std::exchange(stream_, nullptr)->close();
    }
}

// ---- memory and time

bool Http2Stream::count(Buffer& buffer, std::size_t bytes) {
    const bool has_room = bytes <= free_buffer_bytes_max || bytes <= buffer.charge.bytes() ||
                          !buffer.charge.account()->is_over(Use::call);
    buffer.charge.set(bytes <= free_buffer_bytes_max ? 0 : bytes);
    return has_room;
}

void Http2Stream::clear(Buffer& buffer) {
    std::string().swap(buffer.bytes);
    buffer.used = 0;
    buffer.waiting_since = buffer.deadline = TimePoint::max();
    buffer.charge.set(0);
}

void Http2Stream::wait_for_reader() {
    set_deadline(output_.deadline, gateway_.now + milliseconds(gateway_.options.write_timeout_ms));
}

void Http2Stream::set_deadline(TimePoint& deadline, TimePoint time) {
    deadline = time;
    session_.check_at(time);
}

void Http2Stream::evict(const Pressure& pressure) {
    if (!has_client_ || is_reset_ || session_.is_closed()) {
        return;
    }
    const bool waits_for_input = input_.deadline != TimePoint::max() && input_.charge.bytes() > 0;
    if (pressure.evicts(*output_.charge.account(), output_.waiting_since) ||
        (waits_for_input && pressure.evicts(*input_.charge.account(), input_.waiting_since))) {
        reset();
    }
}

void Http2Stream::reset() {
    if (has_client_ && !session_.is_closed() && !std::exchange(is_reset_, true)) {
        session_.check(nghttp2_submit_rst_stream(session_.http2_.get(), NGHTTP2_FLAG_NONE,
                                                 stream_id_, NGHTTP2_INTERNAL_ERROR));
        session_.wake();
    }
}

void Http2Stream::check_deadlines() {
    const TimePoint now = gateway_.now;
    if (!has_client_ || is_reset_ || session_.is_closed()) {
        return;
    }
    // A client may leave a stream unread for as long as nobody needs its memory.
    if (output_.deadline <= now && !status_) {
        wait_for_reader();
    }
    if (output_.deadline <= now) {
        reset();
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

void Http2Stream::log(GrpcCode code, std::size_t bytes) {
    if (!std::exchange(is_logged_, true)) {
        const int status = json_ && !is_over() ? json_->response.status : http_status_of(code);
        log_call(session_, context_, {head_.path(), code, status, bytes, received_ns_});
    }
}

}  // namespace cairn::server::etcd
