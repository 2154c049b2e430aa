// Receives the requests of one HTTP connection, within the limits for time and memory.
//
// Used on the gateway thread, owned by the session. When a read returns false, either refusal()
// says what to answer, or the client is gone.
#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <string_view>
#include <tuple>

#include <boost/beast/core/flat_buffer.hpp>

#include "server/connections/connection.h"
#include "server/connections/http/chunked_body.h"
#include "server/connections/http/request_gate.h"

namespace cairn::server {

class RequestReader {
 public:
    explicit RequestReader(Connection& connection);

    // By default, a body can have any value of the allowed size.
    void set_body_bytes_max(std::size_t bytes) { body_bytes_max_ = bytes; }
    Awaitable<bool> read_head();
    // These set the body of head().request. The first is true if there is none, or if all of it
    // came with the head; otherwise the second reads it, after 100 Continue if the client asked.
    bool take_arrived_body();
    // Chunks beyond `allowed_bytes` end the read without a refusal; see exceeds_allowance().
    Awaitable<bool> read_body(std::size_t allowed_bytes = SIZE_MAX);
    bool exceeds_allowance() const { return exceeds_allowance_; }
    // Waits until the node can work on the body, which is complete and large. If that fails, the
    // connection can go on.
    Awaitable<bool> wait_for_node();
    // Forgets the request, and frees its memory.
    void end_request();
    // Sends no more, and ignores what the client still sends for a while. Closing at once would
    // reset the connection, and the client could lose the response.
    Task linger();

    // Valid until end_request().
    const RequestHead& head() const { return head_; }
    const std::optional<HttpProblem>& refusal() const { return refusal_; }
    // How long this request has waited for room.
    std::chrono::milliseconds waited() const { return waited_; }
    bool is_idle() const { return stage_ == Stage::idle; }
    bool is_reading_head() const { return stage_ == Stage::idle || stage_ == Stage::head; }
    // What has arrived and wasn't consumed. After read_head() it begins with the head, valid or
    // not.
    std::string_view received() const;
    // The memory of a large head. A body has its own charge.
    std::size_t uncharged_bytes() const {
        return without(input_.capacity() + head_input_.capacity(),
                       small_buffer_bytes_max + body_charge_.bytes());
    }
    // Whether the client has sent more than this request.
    bool has_more() const { return input_.size() > used_bytes_; }

    // For a request that may wait for long, so that it doesn't keep other large ones out.
    void release_body_charges() {
        body_charge_.set(0);
        write_charge_.set(0);
    }

    // The connection's deadline has passed: ends the read in progress with a refusal. False if the
    // connection has to be closed instead.
    bool expire();
    // The connection was closed.
    void wake() {
        body_charge_.cancel();
        write_charge_.cancel();
    }

 private:
    enum class Stage : std::uint8_t {
        none,  // no read is in progress
        idle,  // waiting for the first byte of a request
        head,
        body,
    };

    // Parses what has arrived; false if it needs more.
    bool take_head();
    bool take_body();
    // The operation that receives at least one byte, and at most so many that the buffer has
    // `capacity`. Its result goes to take_received(), which is false if no more will come.
    auto receive(std::size_t capacity);
    bool take_received(const std::tuple<boost::system::error_code, std::size_t>& result);
    Awaitable<bool> send_continue();
    Awaitable<bool> wait_for(WaitingCharge& charge, std::size_t bytes);
    std::size_t memory_wanted() const;
    void set_deadline();
    bool refuse(HttpProblem problem);

    Connection& connection_;
    GatewayState& gateway_;
    std::size_t body_bytes_max_;
    std::size_t chunked_bytes_max_ = 0;  // of the body that is being read
    boost::beast::flat_buffer input_;
    boost::beast::flat_buffer head_input_;  // keeps the head in its place while the body arrives
    std::size_t used_bytes_ = 0;            // of input_, by this request
    std::optional<ChunkedBody> chunks_;
    RequestHead head_;
    std::optional<HttpProblem> refusal_;

    Stage stage_ = Stage::none;
    bool is_first_ = true;
    bool has_skipped_line_ = false;
    bool has_expired_ = false;
    bool exceeds_allowance_ = false;
    TimePoint stage_began_{};
    std::size_t stage_bytes_ = 0;  // received since then

    WaitingCharge body_charge_;
    WaitingCharge write_charge_;
    std::chrono::milliseconds waited_{};
};

}  // namespace cairn::server
