#include "server/gateway/http_stream_session.h"

#include <cerrno>
#include <utility>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <spdlog/fmt/fmt.h>
#include <sys/socket.h>

namespace cairn::server {

void HttpStreamSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                              HttpResponse response, bool is_chunked,
                              std::unique_ptr<Subscription> subscription, Caller caller) {
    // Otherwise a client that vanished would be noticed only after 15 minutes.
    const auto timeout_ms = static_cast<unsigned>(gateway->options.websocket_idle_timeout_ms);
    if (::setsockopt(socket.plain().native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms,
                     sizeof timeout_ms) != 0) {
        spdlog::debug("can't set TCP_USER_TIMEOUT for a stream: errno {}", errno);
    }
    auto session =
        std::make_shared<HttpStreamSession>(std::move(gateway), std::move(socket), is_chunked,
                                            std::move(subscription), std::move(caller));
    session->begin_body(std::move(response));
    session->is_draining_ = session->gateway_->draining;
    session->gather();
    session->wake();
    session->wait_readable();
}

HttpStreamSession::HttpStreamSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                                     bool is_chunked, std::unique_ptr<Subscription> subscription,
                                     Caller caller)
    : StreamSession(std::move(gateway), std::move(socket), std::move(caller)),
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
    append_stream_head(std::move(response), subscription_->request().transport, is_chunked_, head);
    output_.add(head);
    if (is_event_stream_) {
        add(retry_line(2999), nullptr, {});
    }
}

// As one chunk.
void HttpStreamSession::add(std::string_view before, SharedMessage message,
                            std::string_view after) {
    const std::string_view json = message ? message->payload() : std::string_view();
    if (is_chunked_) {
        output_.add(fmt::format("{:x}\r\n", before.size() + json.size() + after.size()));
    }
    output_.add(before);
    if (message) {
        output_.add(std::move(message), json);
    }
    output_.add(after);
    output_.add(is_chunked_ ? "\r\n" : "");
}

bool HttpStreamSession::gather() {
    using State = Subscription::State;
    while (!is_over_ && !output_.is_full()) {
        if (SharedMessage message = is_draining_ ? nullptr : subscription_->next()) {
            if (is_event_stream_) {
                add("id: " + subscription_->cursor()->format() + "\ndata: ", std::move(message),
                    "\n\n");
            } else {
                add({}, std::move(message), "\n");
            }
            continue;
        }
        const State state = is_draining_ ? State::failed : subscription_->state();
        if (state == State::opening || state == State::open) {
            return false;
        }
        if (state == State::failed || !resubscribe()) {
            subscription_.reset();
            is_over_ = true;
            output_.add(is_chunked_ ? "0\r\n\r\n" : "");
            if (output_.empty()) {
                finish();
            }
        }
    }
    return !is_over_;
}

bool HttpStreamSession::resubscribe() {
    StreamRequest request = subscription_->request();
    request.cursor = subscription_->cursor();
    request.is_continued = true;
    subscription_.reset();  // it counts as one of all streams
    subscription_ = gateway_->hub->subscribe(std::move(request));
    if (subscription_) {
        subscription_->on_ready = [this] { wake(); };
    }
    return subscription_ != nullptr;
}

void HttpStreamSession::all_sent() {
    if (is_over_) {
        finish();
    }
}

void HttpStreamSession::update_deadline() {
    if (!is_over_ || !output_.empty()) {
        set_deadline_at(write_deadline_);
    }
}

void HttpStreamSession::received(std::span<char> bytes) {
    constexpr std::size_t ignored_bytes_max = 64 * 1024;
    ignored_bytes_ += bytes.size();
    if (ignored_bytes_ > ignored_bytes_max) {
        close();
    }
}

}  // namespace cairn::server
