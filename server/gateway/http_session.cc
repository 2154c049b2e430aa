#include "server/gateway/http_session.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include <boost/asio/buffer.hpp>
#include <boost/asio/write.hpp>

#include "server/api/router.h"
#include "server/base/clock.h"

namespace cairn::server {
namespace {

using boost::system::error_code;

constexpr std::size_t input_bytes_first = 8 * 1024;
constexpr std::size_t output_bytes_max = 256 * 1024;
// Of each other buffer that the next request reuses.
constexpr std::size_t buffer_bytes_kept = 16 * 1024;
constexpr std::size_t linger_bytes_max = std::size_t{8} << 20;

constexpr std::string_view continue_line = "HTTP/1.1 100 Continue\r\n\r\n";

}  // namespace

void HttpSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket) {
    const Executor executor = gateway->executor;
    auto session = std::make_shared<HttpSession>(std::move(gateway), std::move(socket));
    spawn(executor, run(std::move(session)), "HTTP session");
}

HttpSession::HttpSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : Connection(std::move(gateway), std::move(socket)),
      wake_(gateway_->executor),
      memory_(gateway_->memory, [this] { wake_.notify(); }),
      work_(gateway_->work, [this] { wake_.notify(); }),
      audited_(gateway_->executor),
      operation_(std::make_shared<Operation>()) {}

HttpSession::~HttpSession() {
    operation_->on_done = nullptr;
    end_wait(Failure::none);
}

void HttpSession::close() {
    closed_ = true;
    socket_.close();
    wake_.notify();
    audited_.notify();
}

// A client that sends too slowly gets a response if the socket accepts it at once.
void HttpSession::expire() {
    for (Budget::Share* share : {&memory_, &work_}) {
        if (share->is_waiting()) {
            share->stop_waiting();  // the response is 503
            wake_.notify();
            return;
        }
    }
    if (!idle_ && !finishing_ && !closed_ && output_.empty() && stage_ != Stage::ready) {
        HttpResponse response =
            refusal_response(408, stage_ == Stage::head
                                      ? "The headers took too long to arrive (--client-timeout-ms)."
                                      : "The body took too long to arrive (--client-timeout-ms).");
        append_cors_headers(exchange_.cors, response);
        append_standard_headers(gateway_->backend.view(), response);
        gateway_->statistics->count_request(0, 0, response.status, 0);
        gateway_->statistics->count_problem(Code::timeout);
        append_response(response, false, output_);
        error_code ignored;  // it is closed in any case
        socket_.write_some(net::buffer(output_), ignored);
        socket_.shutdown_send();
    }
    close();
}

void HttpSession::drain() {
    if (idle_) {
        close();
    }
    end_wait(Failure::draining);
}

Task HttpSession::run(std::shared_ptr<HttpSession> self) {
    HttpSession& session = *self;
    bool is_open = true;
    while (is_open && !session.closed_) {
        const Step step = session.advance();
        if (step == Step::operate) {
            session.ask_node();
        }
        // Earlier responses don't wait for this operation. If it is already done, they are sent
        // together.
        const bool is_done = step == Step::operate && session.wake_.take();
        if (!session.audit_lines_.empty()) {
            is_open = co_await write_audit(self);
            if (!is_open) {
                co_return;
            }
        }
        if (!session.output_.empty() && !is_done) {
            const std::optional<std::size_t> sent = session.send_some();
            is_open = sent.has_value();
            if (is_open && *sent < session.output_.size() + session.large_body_.size()) {
                is_open = co_await send_rest(session, *sent);
            }
            if (!is_open) {
                co_return;
            }
            session.clear_output();
        }
        if (step == Step::operate) {
            if (!is_done && !session.wake_.take()) {
                session.start_watching(self);
                co_await session.wake_.wait();
            }
            if (!session.closed_ && !session.answer_at_once()) {
                is_open = co_await answer_slowly(self);
            }
        } else if (step == Step::write) {
            // Other connections go first. The next request is often there by then, and one system
            // call reads it.
            co_await net::post(session.gateway_->executor, net::deferred);
        } else if (step == Step::stream) {
            const bool upgraded = co_await become_stream(session);
            is_open = !upgraded;
        } else if (step == Step::finish) {
            co_await linger(session);
            co_return;
        } else if (step == Step::read && session.memory_wanted() > 0) {
            const bool has_room =
                co_await wait_for(session, session.memory_, session.memory_wanted());
            if (!has_room) {
                session.refuse_overloaded();
            }
        } else if (step == Step::enter) {
            co_await enter(session);
        } else if (step == Step::read && session.prepare_read()) {
            const auto [error, bytes] =
                co_await session.socket_.async_read_some(session.input_.prepare(), as_value);
            session.idle_ = false;
            if (error) {
                co_return;
            }
            session.input_.commit(bytes);
            session.received_bytes_ += bytes;
            session.gateway_->statistics->received_bytes.add(bytes);
        }
    }
}

std::optional<std::size_t> HttpSession::send_some() {
    error_code error;
    const std::size_t sent = socket_.write_some(net::buffer(output_), error);
    if (error && error != net::error::would_block) {
        return std::nullopt;
    }
    return error ? 0 : sent;
}

// Sends the part of the output that the socket didn't accept at once.
net::awaitable<bool, Executor> HttpSession::send_rest(HttpSession& session, std::size_t sent) {
    session.set_write_deadline();
    const std::array rest{net::buffer(session.output_) + sent, net::buffer(session.large_body_)};
    const auto piece_bytes = [](const error_code& error, std::size_t /*sent*/) {
        return error ? 0 : output_bytes_max;
    };
    const auto [error, bytes] =
        co_await net::async_write(session.socket_, rest, piece_bytes, as_value);
    session.clear_deadline();
    co_return !error;
}

void HttpSession::clear_output() {
    output_.clear();
    if (output_.capacity() > buffer_bytes_kept || !large_body_.empty()) {
        output_.shrink_to_fit();
        std::string().swap(large_body_);
        charge();
    }
}

// Sends a body piece by piece, at the client's pace. An error ends the connection, and the client
// sees that the body is too short.
net::awaitable<bool, Executor> HttpSession::send_download(HttpSession& session) {
    Operation& operation = *session.operation_;
    operation.kind = Operation::Kind::next_piece;
    operation.download = std::exchange(session.download_, nullptr);
    const std::uint64_t piece_count = operation.download->piece_count;
    for (std::uint64_t number = 0; number < piece_count && !session.closed_; ++number) {
        operation.piece_number = number;
        session.ask_node();
        if (!session.wake_.take()) {
            co_await session.wake_.wait();
        }
        if (session.closed_ || operation.failure != Failure::none || !operation.error.empty()) {
            co_return false;
        }
        session.output_ += operation.piece;
        const bool all_sent = co_await send_rest(session, 0);
        if (!all_sent) {
            co_return false;
        }
        session.output_.clear();
    }
    operation.download.reset();
    operation.piece = {};
    co_return !session.closed_;
}

// If the client is still sending, closing at once would reset the connection, and the client could
// lose the response. So this ignores what it sends for a while.
Task HttpSession::linger(HttpSession& session) {
    session.socket_.shutdown_send();
    session.set_deadline(std::chrono::milliseconds(session.gateway_->options.linger_timeout_ms));
    session.input_.reserve(input_bytes_first);
    std::size_t thrown_away = 0;
    error_code error;
    while (!error && thrown_away < linger_bytes_max) {
        session.input_.consume(session.input_.size());
        std::size_t bytes = 0;
        std::tie(error, bytes) =
            co_await session.socket_.async_read_some(session.input_.prepare(), as_value);
        thrown_away += bytes;
    }
}

HttpSession::Step HttpSession::advance() {
    while (!finishing_) {
        if (output_.size() + large_body_.size() >= output_bytes_max) {
            return Step::write;
        }
        if (stage_ != Stage::ready) {
            if (!(stage_ == Stage::head ? take_head() : take_body())) {
                return output_.empty() ? Step::read : Step::write;
            }
        } else if (!decision_ && must_confirm_caller()) {
            return Step::operate;
        } else {
            if (!decision_ && head_.request.body.size() > Worker::small_request_bytes_max) {
                return Step::enter;
            }
            switch (decision_
                        ? *std::exchange(decision_, std::nullopt)
                        : decide(head_.request, gateway_->options.api, *operation_, exchange_)) {
                case Decision::respond:
                    respond(nullptr);
                    break;
                case Decision::operate:
                    if (refuse_without_audit()) {
                        break;
                    }
                    return Step::operate;
                case Decision::stream:
                    return Step::stream;
            }
        }
    }
    return Step::finish;
}

bool HttpSession::take_head() {
    if (input_.empty() && gateway_->draining) {
        finishing_ = true;
        return true;
    }
    const std::string_view received = input_.view();
    if (scanned_bytes_ == 0) {
        // RFC 9112 §2.2 allows an empty line before a request.
        if (received == "\r") {
            return false;
        }
        if (received.substr(0, 2) == "\r\n" && !std::exchange(skipped_line_, true)) {
            input_.consume(2);
            return true;
        }
    }
    const HeadScan scan = scan_head(received, scanned_bytes_, gateway_->options.gate);
    switch (scan.kind) {
        case HeadScan::Kind::need_more:
            return false;
        case HeadScan::Kind::refused:
            refuse(refusal_response(scan.refusal.status, scan.refusal.detail));
            return true;
        case HeadScan::Kind::complete:
            accept_head(scan.head_bytes);
            return true;
    }
    return false;
}

void HttpSession::accept_head(std::size_t head_bytes) {
    const std::string_view bytes = input_.view().substr(0, head_bytes);
    if (const auto refusal = check_head(bytes, gateway_->options.gate, head_)) {
        refuse(refusal_response(refusal->status, refusal->detail));
        return;
    }
    if (head_.has_body()) {
        // Web pages must be able to read errors that are sent before the body is complete.
        read_cors(head_.request, gateway_->options.api.origins, exchange_.cors);
    }
    const std::size_t limit = body_bytes_max(gateway_->options.api);
    if (head_.content_length.value_or(0) > limit) {
        refuse(body_too_large_response(head_.request, gateway_->options.api));
        return;
    }
    if (head_.has_body() && refuse_body()) {
        return;
    }
    head_bytes_ = head_bytes;
    body_bytes_ = static_cast<std::size_t>(head_.content_length.value_or(0));
    head_is_stale_ = false;
    stage_is_timed_ = false;
    stage_ = Stage::body;
    waited_ = {};
    wants_continue_ = head_.has_body() && head_.expect_continue && input_.size() == head_bytes;
    if (head_.chunked) {
        chunked_head_.assign(bytes);
        chunked_body_ = std::make_unique<ChunkedBody>(limit);
        input_.consume(head_bytes);
        head_bytes_ = 0;
        head_is_stale_ = true;
    }
}

bool HttpSession::take_body() {
    if (chunked_body_) {
        if (!take_chunks()) {
            return false;
        }
        if (finishing_) {
            return true;
        }
    } else if (input_.size() < head_bytes_ + body_bytes_) {
        head_is_stale_ = true;
        return false;
    }
    if (head_is_stale_) {
        const std::string_view bytes =
            chunked_body_ ? std::string_view(chunked_head_) : input_.view().substr(0, head_bytes_);
        if (const auto refusal = check_head(bytes, gateway_->options.gate, head_)) {
            refuse(refusal_response(refusal->status, refusal->detail));
            return true;
        }
    }
    head_.request.body = chunked_body_ ? std::string_view(chunked_body_->body())
                                       : input_.view().substr(head_bytes_, body_bytes_);
    received_ns_ = system_clock().steady_ns();
    trace_ = trace_of(head_.request);
    stage_ = Stage::ready;
    return true;
}

bool HttpSession::take_chunks() {
    std::size_t used = 0;
    const ChunkedBody::Status status = chunked_body_->put(input_.view(), used);
    input_.consume(used);
    switch (status) {
        case ChunkedBody::Status::complete:
            return true;
        case ChunkedBody::Status::need_more:
            return false;
        case ChunkedBody::Status::too_large:
            // The response needs the method, but the buffer has moved.
            if (!check_head(chunked_head_, gateway_->options.gate, head_)) {
                refuse(body_too_large_response(head_.request, gateway_->options.api));
                return true;
            }
            break;
        case ChunkedBody::Status::malformed:
            break;
    }
    refuse(refusal_response(400, "The chunked body is invalid."));
    return true;
}

void HttpSession::ask_node() {
    wake_.take();
    clear_deadline();  // the operation has its own
    if (operation_->kind == Operation::Kind::write) {
        operation_->request_id = trace_.request_id;
        operation_->trace_id = trace_.trace_id;
    }
    operation_->on_done = [this] { wake_.notify(); };
    charge();
    if (gateway_->is_draining()) {
        // Long polls end at once. A wait of 0 would make this an ordinary read.
        operation_->wait_ms = std::min(operation_->wait_ms, 1);
    }
    if (waited_.count() > 0 && operation_->kind == Operation::Kind::write) {
        // The timeout includes the wait for a budget, but leaves some time for the write.
        const int left_ms = operation_->timeout_ms - static_cast<int>(waited_.count());
        operation_->timeout_ms = std::max(left_ms, std::min(operation_->timeout_ms, 1000));
    }
    polling_ = operation_->wait_ms > 0;
    gateway_->backend.submit(operation_);
}

bool HttpSession::answer_at_once() {
    stop_watching();
    if (is_confirming_) {
        end_confirmation();
    } else if (!refuse_lost_access()) {
        if (operation_->download || result_bytes(*operation_) > Worker::small_result_bytes_max) {
            return false;
        }
        render(*operation_, gateway_->backend.view(), exchange_);
        respond_rendered();
    }
    return true;
}

void HttpSession::respond_rendered() {
    // Unread responses need memory, too. The result of a write must be sent nevertheless.
    if (!charge() && exchange_.is_read) {
        std::ignore = std::exchange(exchange_.response, HttpResponse());
        exchange_.response.head_only = head_.request.method == "HEAD";
        ProblemExtras extras;
        extras.retry_after_s = 1;
        respond_problem(exchange_, Code::overloaded, too_much_buffered, extras);
    }
    if (exchange_.response.later_bytes) {
        download_ = operation_->download;
    }
    respond(operation_.get());
}

// Sends exchange_.response; `asked` is null if the node wasn't asked.
void HttpSession::respond(const Operation* asked) {
    append_standard_headers(gateway_->backend.view(), asked, exchange_);
    count_answer(exchange_.response.status);
    trace_answer(asked, exchange_.response.status);
    note_audit(asked, exchange_.response.status);
    if (asked != nullptr && asked->kind == Operation::Kind::write) {
        WriteTiming timing = asked->timing;
        timing.received_ns = received_ns_;
        append_server_timing(timing, answered_ns_, exchange_.response);
    }
    const bool keep_alive = head_.keep_alive && !gateway_->is_draining();
    HttpResponse& response = exchange_.response;
    if (response.body.size() >= output_bytes_max && !response.head_only) {
        large_body_.swap(response.body);
        response.later_bytes = large_body_.size();
    }
    if ((response.status == 503 || response.status == 504) && is_event_source(head_.request)) {
        append_retry_later(response, head_.minor_version > 0, output_);
        response.close = true;
    } else {
        append_response(response, keep_alive, output_);
    }
    finishing_ = !keep_alive || response.close;
    end_request();
}

// The last response on this connection: it is unknown where the next request would begin.
void HttpSession::refuse(HttpResponse response) {
    append_cors_headers(exchange_.cors, response);
    gateway_->statistics->count_request(0, 0, response.status, 0);
    if (gateway_->options.access_log) {
        // The request may be invalid, so the log has no details.
        head_.request = {};
        exchange_.reset();
        trace_ = {};
        received_ns_ = answered_ns_ = 0;
        const std::string id = gateway_->request_ids.next();
        log_answer(nullptr, response.status, id);
        response.add_header("X-Request-Id", id);
    }
    if (response.problem) {
        gateway_->statistics->count_problem(static_cast<Code>(*response.problem));
    }
    append_standard_headers(gateway_->backend.view(), response);
    append_response(response, false, output_);
    finishing_ = true;
    work_.take(0);
    chunked_body_.reset();
    input_.consume(input_.size());
    input_.shrink(input_bytes_first);
    charge();
}

void HttpSession::count_answer(int status) {
    answered_ns_ = system_clock().steady_ns();
    gateway_->statistics->count_request(exchange_.route, exchange_.method, status,
                                        answered_ns_ - received_ns_);
    if (exchange_.response.problem) {
        gateway_->statistics->count_problem(static_cast<Code>(*exchange_.response.problem));
    }
}

void HttpSession::end_request() {
    const bool was_large = head_.request.body.size() > buffer_bytes_kept ||
                           exchange_.response.body.size() + large_body_.size() > buffer_bytes_kept;
    input_.consume(head_bytes_ + body_bytes_);
    head_bytes_ = body_bytes_ = scanned_bytes_ = received_bytes_ = 0;
    chunked_body_.reset();
    exchange_.cors.reset();  // until the next head
    trace_ = {};             // it refers to the buffer, which may move
    work_.take(0);
    stage_ = Stage::head;
    stage_is_timed_ = false;
    skipped_line_ = false;
    has_answered_ = true;
    is_confirmed_ = false;
    // Idle connections keep no values and no large buffers.
    operation_->output = {};
    operation_->page.items.clear();
    operation_->versions.clear();
    if (was_large) {
        operation_ = std::make_shared<Operation>();
        std::ignore = std::exchange(exchange_, Exchange());  // an assigned string keeps its memory
    }
    input_.shrink(input_bytes_kept);
    charge();
}

// Makes room in the buffer; false if there is something to send first.
bool HttpSession::prepare_read() {
    if (stage_ == Stage::body && !chunked_body_) {
        input_.reserve(
            std::min(head_bytes_ + body_bytes_, std::max(input_bytes_kept, memory_.bytes())));
    } else if (input_.size() == input_.capacity()) {
        input_.reserve(std::max(input_bytes_first, 2 * input_.capacity()));
    }
    if (std::exchange(wants_continue_, false)) {
        output_ += continue_line;
        return false;
    }
    idle_ = stage_ == Stage::head && input_.empty();
    set_read_deadline();
    return true;
}

// Counts this connection's memory; false if it grows while all connections need too much.
bool HttpSession::charge() {
    std::size_t needed = input_.capacity() + output_.capacity() + large_body_.capacity() +
                         exchange_.response.body.capacity() + exchange_.put_body.value.capacity() +
                         operation_->command.capacity();
    if (chunked_body_) {
        needed += chunked_body_->body().size();
    }
    needed -= std::min(needed, input_bytes_kept);
    return memory_.take(needed);
}

std::chrono::milliseconds HttpSession::time_for(std::size_t bytes) const {
    return std::chrono::milliseconds(1000 * bytes / gateway_->options.bytes_per_second_min);
}

void HttpSession::set_read_deadline() {
    const GatewayOptions& options = gateway_->options;
    if (idle_) {
        const int timeout_ms = has_answered_ ? options.idle_timeout_ms : options.head_timeout_ms;
        set_deadline(std::chrono::milliseconds(timeout_ms));
        return;
    }
    if (!std::exchange(stage_is_timed_, true)) {
        stage_began_ = gateway_->now;
        received_bytes_ = 0;
    }
    const auto spent =
        std::chrono::duration_cast<std::chrono::milliseconds>(gateway_->now - stage_began_);
    if (stage_ == Stage::head) {
        set_deadline(std::chrono::milliseconds(options.head_timeout_ms) - spent);
    } else {
        set_deadline(std::chrono::milliseconds(options.body_timeout_ms) +
                     time_for(received_bytes_) - spent);
    }
}

void HttpSession::set_write_deadline() {
    set_deadline(std::chrono::milliseconds(gateway_->options.write_timeout_ms) +
                 time_for(output_.size() + large_body_.size()));
}

}  // namespace cairn::server
