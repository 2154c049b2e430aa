#include "server/connections/request_reader.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include <boost/asio/write.hpp>

namespace cairn::server {
namespace {

HttpProblem body_too_large(const HttpRequest& request, const GatewayState& gateway,
                           std::size_t bytes_max) {
    HttpProblem problem = refusal(
        413, "The body is too large. The limit is " + std::to_string(bytes_max) + " bytes, and " +
                 std::to_string(gateway.service->options().max_value_bytes) +
                 " bytes for a value (--max-value-bytes).");
    problem.problem.max_value_bytes = gateway.service->options().max_value_bytes;
    problem.problem.outcome = request.is_write() ? Outcome::not_applied : Outcome::none;
    return problem;
}

HttpProblem no_room(std::string_view detail) {
    Problem problem = passing(Reason::overloaded, detail);
    problem.outcome = Outcome::not_applied;
    return problem;
}

}  // namespace

RequestReader::RequestReader(Connection& connection)
    : connection_(connection),
      gateway_(connection.gateway()),
      body_bytes_max_(gateway_.service->options().body_bytes_max()),
      body_charge_(gateway_.service->charges(), Use::request),
      write_charge_(gateway_.service->charges(), Use::write) {}

std::string_view RequestReader::received() const {
    return {static_cast<const char*>(input_.data().data()), input_.size()};
}

bool RequestReader::refuse(HttpProblem problem) {
    refusal_ = std::move(problem);
    return false;
}

auto RequestReader::receive(std::size_t capacity) {
    set_deadline();
    if (body_charge_.bytes() > 0) {
        connection_.wait_for_client();
    }
    return connection_.socket().async_read_some(input_.prepare(capacity - input_.size()), as_value);
}

bool RequestReader::take_received(
    const std::tuple<boost::system::error_code, std::size_t>& result) {
    const auto& [error, bytes] = result;
    connection_.stop_waiting_for_client();
    if (has_expired_) {
        const bool is_head = stage_ == Stage::head;
        head_ = is_head ? RequestHead() : std::move(head_);
        return refuse(server::refusal(
            408, is_head ? "The headers took too long to arrive (--client-timeout-ms)."
                         : "The body took too long to arrive (--client-timeout-ms)."));
    }
    input_.commit(bytes);
    stage_bytes_ += bytes;
    gateway_.statistics->received_bytes.add(bytes);
    return !error;
}

Awaitable<bool> RequestReader::read_head() {
    stage_ = Stage::idle;
    bool is_open = true;
    while (is_open && !take_head()) {
        if (stage_ == Stage::idle && input_.size() > 0) {
            stage_ = Stage::head;
            stage_began_ = gateway_.now;
        }
        const bool is_full = input_.size() == input_.capacity();
        const std::size_t wanted_bytes = is_full ? 2 * input_.size() : input_.capacity();
        is_open = take_received(co_await receive(std::max(small_buffer_bytes_max, wanted_bytes)));
    }
    stage_ = Stage::none;
    connection_.clear_deadline();
    co_return is_open && !refusal_;
}

bool RequestReader::take_head() {
    // RFC 9112 §2.2 allows an empty line before a request.
    if (received().starts_with("\r\n") && !std::exchange(has_skipped_line_, true)) {
        input_.consume(2);
    }
    if (input_.size() == 0 || received() == "\r") {
        return false;
    }
    HeadParse parse = parse_head({static_cast<char*>(input_.data().data()), input_.size()},
                                 gateway_.options.gate, head_);
    used_bytes_ = parse.head_bytes;
    if (parse.refusal) {
        head_ = {};
        refusal_ = std::move(parse.refusal);
    }
    return used_bytes_ > 0 || refusal_;
}

bool RequestReader::take_arrived_body() {
    return !head_.chunked && head_.content_length.value_or(0) <= body_bytes_max_ && take_body();
}

Awaitable<bool> RequestReader::read_body(std::size_t allowed_bytes) {
    if (head_.content_length.value_or(0) > body_bytes_max_) {
        co_return refuse(body_too_large(head_.request, gateway_, body_bytes_max_));
    }
    const std::string_view rest = received().substr(std::exchange(used_bytes_, 0));
    head_input_ = std::move(input_);
    input_.commit(net::buffer_copy(input_.prepare(rest.size()), net::buffer(rest)));
    if (head_.chunked) {
        chunked_bytes_max_ = std::min(body_bytes_max_, allowed_bytes);
        chunks_.emplace(chunked_bytes_max_);
    }
    bool is_open = true;
    if (head_.expect_continue && rest.empty()) {
        is_open = co_await send_continue();
    }
    stage_ = Stage::body;
    stage_began_ = gateway_.now;
    stage_bytes_ = 0;
    while (is_open && !take_body()) {
        if (const std::size_t wanted = memory_wanted(); wanted > body_charge_.bytes()) {
            is_open = co_await wait_for(body_charge_, wanted);
            is_open = is_open || refuse(no_room(too_much_buffered));
            continue;
        }
        // The decoder of chunks keeps the body itself, and leaves at most a line in the buffer.
        const std::size_t capacity =
            chunks_
                ? input_.size() + std::clamp(body_charge_.bytes() / 32, small_buffer_bytes_max / 2,
                                             4 * small_buffer_bytes_max)
                : std::min<std::size_t>(*head_.content_length,
                                        std::max(small_buffer_bytes_max, body_charge_.bytes()));
        is_open = take_received(co_await receive(capacity));
    }
    stage_ = Stage::none;
    connection_.clear_deadline();
    co_return is_open && !refusal_ && !exceeds_allowance_;
}

bool RequestReader::take_body() {
    if (!chunks_) {
        const auto body_bytes = static_cast<std::size_t>(head_.content_length.value_or(0));
        if (input_.size() < used_bytes_ + body_bytes) {
            return false;
        }
        head_.request.body = received().substr(used_bytes_, body_bytes);
        used_bytes_ += body_bytes;
        return true;
    }
    std::size_t used = 0;
    const ChunkedBody::Status status = chunks_->put(received(), used);
    input_.consume(used);
    if (status == ChunkedBody::Status::too_large && chunked_bytes_max_ < body_bytes_max_) {
        exceeds_allowance_ = true;
    } else if (status == ChunkedBody::Status::too_large) {
        refuse(body_too_large(head_.request, gateway_, body_bytes_max_));
    } else if (status == ChunkedBody::Status::malformed) {
        refuse(server::refusal(400, "The chunked body is invalid."));
    }
    head_.request.body = chunks_->body();
    return status != ChunkedBody::Status::need_more;
}

// How much memory the body needs before more of it is read. It grows with what has arrived, so that
// announcing a large body costs nothing.
std::size_t RequestReader::memory_wanted() const {
    constexpr std::size_t growth = 16;
    // Bodies that wait for their second step can keep each other from it.
    constexpr std::size_t first_step_bytes = std::size_t{1} << 20;
    const std::size_t arrived = chunks_ ? chunks_->body().size() : input_.size();
    if (arrived < std::max(small_buffer_bytes_max, body_charge_.bytes())) {
        return 0;
    }
    return std::min<std::size_t>(chunks_ ? chunked_bytes_max_ : *head_.content_length,
                                 std::max(growth * arrived, first_step_bytes));
}

Awaitable<bool> RequestReader::wait_for_node() {
    // For the value in it, and the command for the log.
    const bool has_room = co_await wait_for(write_charge_, 2 * head_.request.body.size());
    if (!has_room) {
        co_return refuse(no_room(
            "This node has no room for more large requests of this client; send fewer at once."));
    }
    co_return true;
}

Awaitable<bool> RequestReader::send_continue() {
    constexpr std::string_view line = "HTTP/1.1 100 Continue\r\n\r\n";
    connection_.set_write_deadline(line.size());
    const auto [error, bytes] =
        co_await net::async_write(connection_.socket(), net::buffer(line), as_value);
    co_return !error;
}

// Reads nothing meanwhile. False if there was no room in time.
Awaitable<bool> RequestReader::wait_for(WaitingCharge& charge, std::size_t bytes) {
    charge.set_account(connection_.account());
    if (!charge.try_take(bytes) && !connection_.is_closed()) {
        const TimePoint began = std::chrono::steady_clock::now();
        connection_.clear_deadline();
        co_await charge.take(bytes);
        waited_ += std::chrono::duration_cast<std::chrono::milliseconds>(
            std::chrono::steady_clock::now() - began);
        stage_began_ = gateway_.now;  // the client couldn't send meanwhile
        stage_bytes_ = 0;
    }
    co_return charge.bytes() >= bytes && !connection_.is_closed();
}

void RequestReader::set_deadline() {
    using std::chrono::milliseconds;
    const GatewayOptions& options = gateway_.options;
    if (stage_ == Stage::idle) {
        connection_.set_deadline(
            milliseconds(is_first_ ? options.head_timeout_ms : options.idle_timeout_ms));
    } else if (stage_ == Stage::head) {
        connection_.set_deadline_at(stage_began_ + milliseconds(options.head_timeout_ms));
    } else {
        connection_.set_deadline_at(stage_began_ + milliseconds(options.body_timeout_ms) +
                                    options.time_for(stage_bytes_));
    }
}

bool RequestReader::expire() {
    has_expired_ = stage_ == Stage::head || stage_ == Stage::body;
    if (has_expired_) {
        connection_.socket().cancel();
    }
    return has_expired_;
}

void RequestReader::end_request() {
    input_.consume(std::exchange(used_bytes_, 0));
    if (input_.capacity() > small_buffer_bytes_max) {
        input_.shrink_to_fit();
    }
    if (head_input_.capacity() > 0) {
        head_input_ = {};
    }
    chunks_.reset();
    refusal_.reset();
    is_first_ = has_skipped_line_ = false;
    waited_ = {};
    release_body_charges();
}

Task RequestReader::linger() {
    connection_.socket().shutdown_send();
    connection_.set_deadline(std::chrono::milliseconds(gateway_.options.linger_timeout_ms));
    input_ = {};
    // Many clients read the refusal only after they have sent their body, which may be too large.
    const std::size_t linger_bytes_max = body_bytes_max_ + (std::size_t{8} << 20);
    boost::system::error_code error;
    for (std::size_t ignored = 0, bytes = 0; !has_expired_ && !error && ignored < linger_bytes_max;
         ignored += bytes) {
        std::tie(error, bytes) = co_await connection_.socket().async_read_some(
            input_.prepare(small_buffer_bytes_max), as_value);
    }
}

}  // namespace cairn::server
