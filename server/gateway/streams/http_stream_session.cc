#include "server/gateway/streams/http_stream_session.h"

#include <array>
#include <cerrno>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <spdlog/fmt/fmt.h>
#include <sys/socket.h>

#include "server/gateway/streams/stream_transport.h"

namespace cairn::server {

void HttpStreamSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                              HttpResponse response, bool is_chunked) {
    // Otherwise a client that vanished would be noticed only after 15 minutes.
    const auto timeout_ms = static_cast<unsigned>(gateway->options.websocket_idle_timeout_ms);
    if (::setsockopt(socket.plain().native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms,
                     sizeof timeout_ms) != 0) {
        spdlog::debug("can't set TCP_USER_TIMEOUT for a stream: errno {}", errno);
    }
    const std::chrono::milliseconds write_timeout(gateway->options.write_timeout_ms);
    auto session =
        std::make_shared<HttpStreamSession>(std::move(gateway), std::move(socket), write_timeout,
                                            is_chunked, std::move(response.subscription));
    session->begin_body(std::move(response));
    session->is_draining_ = session->gateway_->draining;
    session->gather();
    session->wake();
    spawn(session->gateway_->executor, ignore_input(session), "HTTP stream");
}

HttpStreamSession::HttpStreamSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                                     std::chrono::milliseconds write_timeout, bool is_chunked,
                                     std::unique_ptr<Subscription> subscription)
    : StreamSession(std::move(gateway), std::move(socket), write_timeout),
      is_event_stream_(subscription->request().transport == StreamTransport::event_stream),
      is_chunked_(is_chunked),
      subscription_(std::move(subscription)) {
    subscription_->on_ready = [this] { wake(); };
}

void HttpStreamSession::drain() {
    is_draining_ = true;
    wake();
}

void HttpStreamSession::begin_body(HttpResponse response) {
    std::string head;
    add_stream_headers(subscription_->request().transport, response);
    append_endless_head(response, is_chunked_, head);
    output_.add(head);
    if (is_event_stream_) {
        add(retry_line(2999), nullptr, {});
    }
}

// As one chunk.
void HttpStreamSession::add(std::string_view before, const SharedMessage& message,
                            std::string_view after) {
    const std::string_view json = message ? *message : std::string_view();
    if (is_chunked_) {
        output_.add(fmt::format("{:x}\r\n", before.size() + json.size() + after.size()));
    }
    output_.add(before);
    output_.add(json, message);
    output_.add(after);
    output_.add(is_chunked_ ? "\r\n" : "");
}

bool HttpStreamSession::gather() {
    using State = Subscription::State;
    while (!is_over_ && !is_output_full()) {
        if (const SharedMessage message = is_draining_ ? nullptr : subscription_->next()) {
            if (is_event_stream_) {
                add("id: " + subscription_->cursor()->format() + "\ndata: ", message, "\n\n");
            } else {
                add({}, message, "\n");
            }
            continue;
        }
        const State state = is_draining_ ? State::failed : subscription_->state();
        if (state == State::opening || state == State::open) {
            return false;
        }
        subscription_ = nullptr;
        is_over_ = true;
        output_.add(is_chunked_ ? "0\r\n\r\n" : "");
    }
    return !is_over_;
}

void HttpStreamSession::all_sent() {
    if (is_over_) {
        finish();
    }
}

void HttpStreamSession::update_deadline() {
    if (!is_finished()) {
        set_deadline_at(write_deadline_);
    }
}

// Notices when the client disconnects.
Task HttpStreamSession::ignore_input(std::shared_ptr<HttpStreamSession> self) {
    constexpr std::size_t ignored_bytes_max = 64 * 1024;
    std::array<char, 128> ignored;
    for (std::size_t total = 0; total <= ignored_bytes_max;) {
        const auto [error, bytes] =
            co_await self->socket_.async_read_some(net::buffer(ignored), as_value);
        if (error) {
            break;
        }
        total += bytes;
    }
    self->close();
}

}  // namespace cairn::server
