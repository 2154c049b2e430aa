#include "server/connections/streams/websocket_session.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/websocket/stream.hpp>

#include "fsm/text.h"
#include "server/base/prefetch.h"
#include "server/connections/streams/stream_session.h"
#include "server/connections/streams/websocket_layer.h"

namespace cairn::server {
namespace {

namespace http = boost::beast::http;
namespace websocket = boost::beast::websocket;

constexpr char close_frame_start = '\x88';
constexpr const char* invalid_text = "a text message is not valid UTF-8";

// Beast 1.81 can't close while it reads: if the client sends invalid UTF-8 at that moment, the two
// operations wait for each other for ever.
std::string close_frame(const CloseReason& reason) {
    constexpr std::size_t text_bytes_max = 123;  // the texts are ASCII
    const std::string text = reason.text.substr(0, text_bytes_max);
    return std::string{close_frame_start, static_cast<char>(2 + text.size()),
                       static_cast<char>(reason.code >> 8U), static_cast<char>(reason.code)} +
           text;
}

// The close frame with which Beast refuses a client's frame has only a code.
CloseReason explained(std::string_view frame, std::size_t message_bytes_max) {
    const auto code = static_cast<std::uint16_t>(256U * static_cast<unsigned char>(frame.at(2)) +
                                                 static_cast<unsigned char>(frame.at(3)));
    if (code == websocket::close_code::normal) {
        return {code, {}};  // the answer to a close frame without a code
    }
    if (code == close_code::too_big) {
        return {code, "the message is too large; the limit is " +
                          std::to_string(message_bytes_max) + " bytes"};
    }
    return {code, code == close_code::bad_data ? invalid_text
                                               : "a frame is not valid (RFC 6455, section 5)"};
}

// Clients cut messages into pieces of some KiB.
std::uint32_t fragments_max(std::size_t message_bytes_max) {
    return static_cast<std::uint32_t>(std::max<std::size_t>(1024, message_bytes_max / 2048));
}

class WebSocketSession : public StreamSession, public WebSocketLayer::Session {
 public:
    WebSocketSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                     std::chrono::milliseconds idle_timeout, std::unique_ptr<StreamSource> source);

    void start(std::string_view key, HttpResponse& response, bool sends_text);
    void close() override;
    void expire() override;
    void evict(const Pressure& pressure) override;
    void drain() override;
    void review_access() override { wake(); }
    void prefetch() const override {
        prefetch_object(*this);
        source_->prefetch();
    }

 private:
    static Task read_all(std::shared_ptr<WebSocketSession> self);
    // Makes room for more of the message. If there is none, it ends the connection.
    Task grow_message();
    void free_message();
    std::size_t on_received(std::string_view bytes) override;
    bool wants_input() override;
    void on_reply(std::string frame) override;

    bool gather() override;
    // Whether to skip this turn, so that the responses to a burst of messages share a write.
    bool waits_for_burst();
    void add_frame(Outgoing message);
    void all_sent() override;

    // Handles no more messages, and sends the close frame once the commands in progress are
    // answered. The first frame counts. `is_last`: doesn't wait for the client's close frame.
    void end(std::string frame, bool is_last);
    TimePoint message_deadline() const;
    void update_deadline() override;

    const std::chrono::milliseconds idle_timeout_;
    std::unique_ptr<StreamSource> source_;
    FrameGuard guard_;
    WebSocketLayer layer_;
    websocket::stream<WebSocketLayer&, false> stream_;  // without permessage-deflate
    std::string message_;                               // from the client
    std::string pong_;                                  // the answer to the newest ping
    std::string close_frame_;                           // once it must end
    WaitingCharge message_charge_;
    Event room_;                       // it needn't pause any more
    std::uint32_t message_count_ = 0;  // that Beast has delivered; see FrameGuard
    std::uint8_t skips_left_ = 0;      // see waits_for_burst()
    bool is_reading_ = true;
    bool is_ping_due_ = false;
    bool is_pinged_ = false;
    bool is_close_sent_ = false;  // or in output_
    bool close_is_last_ = false;
    std::optional<TimePoint> linger_until_;  // once the socket has taken the close frame
};

WebSocketSession::WebSocketSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                                   std::chrono::milliseconds idle_timeout,
                                   std::unique_ptr<StreamSource> source)
    : StreamSession(std::move(gateway), std::move(socket), idle_timeout),
      idle_timeout_(idle_timeout),
      source_(std::move(source)),
      guard_(fragments_max(source_->message_bytes_max()),
             gateway_->options.websocket_control_frames_max),
      layer_(*this, socket_, output_),
      stream_(layer_),
      message_charge_(gateway_->service->charges(), Use::request, account()),
      room_(gateway_->executor) {
    source_->on_ready = [this] { wake(); };
}

void WebSocketSession::start(std::string_view key, HttpResponse& response, bool sends_text) {
    // The request has been checked. Beast would read only one of several Connection headers.
    http::request<http::empty_body> request(http::verb::get, "/", 11);
    request.set(http::field::host, "localhost");
    request.set(http::field::connection, "Upgrade");
    request.set(http::field::upgrade, "websocket");
    request.set(http::field::sec_websocket_version, "13");
    request.set(http::field::sec_websocket_key, key);
    stream_.set_option(websocket::stream_base::decorator([](websocket::response_type& head) {
        head.set(http::field::server, "cairn");  // otherwise Beast would add its own name
    }));
    stream_.accept(request);
    // The other headers replace Beast's empty last line. It would allocate and sort each of them.
    output_.remove_suffix("\r\n");
    output_.add(response.header_lines());
    output_.add("Date: ");
    output_.add(http_date());
    output_.add("\r\n\r\n");
    stream_.auto_fragment(false);
    stream_.text(sends_text);
    stream_.read_message_max(source_->message_bytes_max());
    if (gateway_->draining) {
        drain();
    }
    check_memory();
    gather();  // the first message leaves together with the response
    update_deadline();
    wake();
    spawn(gateway_->executor,
          read_all(std::static_pointer_cast<WebSocketSession>(shared_from_this())), "WebSocket");
}

// ---- from the client

Task WebSocketSession::read_all(std::shared_ptr<WebSocketSession> self) {
    WebSocketSession& session = *self;
    for (std::size_t size = 0; !session.is_closed();) {
        if (size == session.message_.size()) {
            co_await session.grow_message();
            size = session.close_frame_.empty() ? size : 0;
        }
        const auto [error, bytes] = co_await session.stream_.async_read_some(
            net::buffer(session.message_) + size, as_value);
        if (error) {
            break;
        }
        size = session.close_frame_.empty() ? size + bytes : 0;
        if (!session.stream_.is_message_done() || !session.close_frame_.empty()) {
            continue;
        }
        const std::string_view message(session.message_.data(), std::exchange(size, 0));
        // After an empty last fragment, Beast 1.81 doesn't check that the last character is whole.
        if (bytes == 0 && session.stream_.got_text() && !fsm::is_valid_utf8(message)) {
            session.end(close_frame({close_code::bad_data, invalid_text}), true);
            continue;
        }
        ++session.message_count_;
        session.is_reading_ = false;
        const std::optional<CloseReason> reason =
            co_await session.source_->receive(self, message, session.stream_.got_text());
        if (reason) {
            session.end(close_frame(*reason), false);
        }
        session.free_message();
        while (session.source_->is_full() && session.close_frame_.empty() && !session.is_closed()) {
            co_await session.room_.wait();
        }
        session.is_reading_ = true;
        session.guard_.restart_message(session.gateway_->now);
        session.update_deadline();
    }
    session.close();
    session.source_->detach();
    session.free_message();
}

Task WebSocketSession::grow_message() {
    constexpr std::size_t first_bytes = 120;  // thousands of idle clients have this much
    const std::size_t bytes =
        std::clamp(4 * message_.size(), first_bytes, source_->message_bytes_max() + 1);
    if (bytes > small_buffer_bytes_max) {
        const bool has_room = co_await message_charge_.take(bytes);
        if (!has_room) {
            end(close_frame({close_code::try_again_later,
                             "this node has no room for more large requests and unread responses "
                             "of this client; reconnect later"}),
                true);
            co_return;
        }
    }
    message_.resize(bytes);
}

void WebSocketSession::free_message() {
    std::string().swap(message_);
    message_charge_.set(0);
}

std::size_t WebSocketSession::on_received(std::string_view bytes) {
    heard_at_ = gateway_->now;
    is_pinged_ = false;
    const std::size_t passed = guard_.scan(bytes, gateway_->now);
    update_deadline();
    return passed;
}

bool WebSocketSession::wants_input() {
    if (const auto& violation = guard_.violation(); violation && !close_is_last_) {
        end(close_frame({violation->close_code, std::string(violation->text)}), true);
    }
    return !close_is_last_;
}

void WebSocketSession::on_reply(std::string frame) {
    if (!frame.starts_with(close_frame_start)) {
        pong_ = std::move(frame);
        wake();
    } else if (stream_.reason()) {
        end(std::move(frame), true);  // has the client's code
    } else {
        end(close_frame(explained(frame, source_->message_bytes_max())), true);
    }
}

// ---- to the client

// Beast delivers one message in each turn of the event loop, even if it has read dozens.
bool WebSocketSession::waits_for_burst() {
    constexpr std::uint8_t skips_max = 32;
    if (skips_left_ > 0 && is_reading_ && close_frame_.empty() &&
        message_count_ != guard_.message_count()) {
        --skips_left_;
        return true;
    }
    skips_left_ = skips_max;
    return false;
}

bool WebSocketSession::gather() {
    if (is_close_sent_) {
        return false;
    }
    if (waits_for_burst()) {
        return true;
    }
    output_.add(std::exchange(pong_, {}));
    if (std::exchange(is_ping_due_, false)) {
        boost::system::error_code ignored;  // only if Beast has seen the end of the connection
        stream_.ping({}, ignored);
    }
    while (close_frame_.empty() || source_->is_busy()) {
        if (is_output_full()) {
            skips_left_ = 0;  // the next write has enough already
            return true;
        }
        if (std::optional<Outgoing> message = source_->take()) {
            add_frame(std::move(*message));
        } else if (const auto reason =
                       close_frame_.empty() ? source_->end_reason() : std::nullopt) {
            end(close_frame(*reason), reason->code == close_code::policy);
        } else if (close_frame_.empty() || source_->is_busy()) {
            return false;
        }
    }
    source_->detach();
    output_.add(close_frame_);
    is_close_sent_ = true;
    return false;
}

void WebSocketSession::add_frame(Outgoing message) {
    layer_.lend(std::move(message.shared));
    boost::system::error_code error;  // only if Beast has seen the end of the connection
    const net::const_buffer rest = net::buffer(message.rest);
    const std::array parts{net::buffer(std::as_const(message.prefix)), rest};
    // Beast needs longer for a list of buffers than a copy of a short message takes.
    if (message.prefix.empty()) {
        stream_.write_some(message.is_last, rest, error);
    } else if (std::array<char, 512> joined; net::buffer_size(parts) <= joined.size()) {
        char* const middle = std::ranges::copy(message.prefix, joined.data()).out;
        std::ranges::copy(message.rest, middle);
        stream_.write_some(message.is_last,
                           net::const_buffer(joined.data(), net::buffer_size(parts)), error);
    } else {
        stream_.write_some(message.is_last, parts, error);
    }
    layer_.lend(nullptr);
    if (error) {
        close();
    }
}

void WebSocketSession::all_sent() {
    if (!is_reading_ && !source_->is_full()) {
        room_.notify();
    }
    if (is_close_sent_ && close_is_last_) {
        finish();
    } else if (is_close_sent_ && !linger_until_) {
        linger_until_ =
            gateway_->now + std::chrono::milliseconds(gateway_->options.linger_timeout_ms);
    }
}

// ---- the end

void WebSocketSession::end(std::string frame, bool is_last) {
    close_is_last_ = close_is_last_ || is_last;
    if (close_frame_.empty()) {
        close_frame_ = std::move(frame);
        source_->end_waits();
    }
    room_.notify();
    wake();
}

void WebSocketSession::close() {
    StreamSession::close();
    room_.notify();
    message_charge_.cancel();
}

void WebSocketSession::evict(const Pressure& pressure) {
    const bool waits_for_message =
        is_reading_ && message_charge_.bytes() > 0 && !message_charge_.is_waiting();
    if (waits_for_message && !is_closed() && pressure.evicts(*account(), heard_at_)) {
        close();
    }
    StreamSession::evict(pressure);
}

void WebSocketSession::drain() {
    end(close_frame({close_code::going_away, "this node is shutting down; use another node"}),
        false);
}

void WebSocketSession::expire() {
    const TimePoint now = gateway_->now;
    if (is_close_sent_ || write_deadline_ <= now) {
        close();
    } else if (message_deadline() <= now) {
        end(close_frame(
                {close_code::policy, "a message took too long to arrive (--client-timeout-ms)"}),
            true);
    } else if (heard_at_ + idle_timeout_ <= now && is_pinged_) {
        close();
    } else if (heard_at_ + idle_timeout_ / 2 <= now && !std::exchange(is_pinged_, true)) {
        is_ping_due_ = true;
        wake();
    }
    update_deadline();
}

TimePoint WebSocketSession::message_deadline() const {
    const GatewayOptions& options = gateway_->options;
    if (!guard_.message_began() || !is_reading_ || close_is_last_) {
        return TimePoint::max();
    }
    return *guard_.message_began() + std::chrono::milliseconds(options.body_timeout_ms) +
           options.time_for(guard_.message_bytes());
}

void WebSocketSession::update_deadline() {
    if (is_finished()) {
        return;
    }
    const TimePoint quiet = heard_at_ + (is_pinged_ ? idle_timeout_ : idle_timeout_ / 2);
    set_deadline_at(linger_until_.value_or(std::min({quiet, message_deadline(), write_deadline_})));
}

}  // namespace

void start_websocket(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                     std::string_view key, HttpResponse& response, bool sends_text,
                     std::unique_ptr<StreamSource> source) {
    const std::chrono::milliseconds idle_timeout(gateway->options.websocket_idle_timeout_ms);
    std::make_shared<WebSocketSession>(std::move(gateway), std::move(socket), idle_timeout,
                                       std::move(source))
        ->start(key, response, sends_text);
}

}  // namespace cairn::server
