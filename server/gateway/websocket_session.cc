#include "server/gateway/websocket_session.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <boost/asio/post.hpp>

namespace cairn::server {
namespace {

using std::chrono::milliseconds;

// Messages not handled yet and answers not taken yet that count against no common limit.
constexpr std::size_t kept_bytes_max = 64 * 1024;

}  // namespace

void WebSocketSession::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                             std::unique_ptr<WebSocketHandshake> handshake,
                             std::unique_ptr<StreamSource> source, Caller caller) {
    const Executor executor = gateway->executor;
    auto session = std::make_shared<WebSocketSession>(std::move(gateway), std::move(socket),
                                                      std::move(source), std::move(caller));
    if (session->gateway_->draining) {
        session->drain();
    }
    spawn(executor, run(std::move(session), std::move(handshake)), "WebSocket");
}

WebSocketSession::WebSocketSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                                   std::unique_ptr<StreamSource> source, Caller caller)
    : StreamSession(std::move(gateway), std::move(socket), std::move(caller)),
      source_(std::move(source)),
      parser_(source_->frame_limits()),
      memory_(gateway_->memory) {
    write_timeout_ = milliseconds(gateway_->options.websocket_idle_timeout_ms);
    source_->on_ready = [this] {
        charge();
        wake();
        if (paused_) {
            read_on();
        }
    };
}

WebSocketSession::~WebSocketSession() {
    source_->detach();
}

void WebSocketSession::close() {
    StreamSession::close();
    if (paused_) {
        // The gateway may be closing all connections in a loop, so none may be destroyed now.
        net::post(gateway_->executor, [self = std::move(paused_)] {});
    }
}

void WebSocketSession::drain() {
    end({close_code::going_away, "this node is shutting down; use another node"}, false);
}

void WebSocketSession::lose_access() {
    source_->detach();
    end({close_code::policy, "the token was revoked or has expired"}, true);
}

void WebSocketSession::expire() {
    const TimePoint now = gateway_->now;
    if (stage_ != Stage::open || write_deadline_ <= now) {
        close();
    } else if (message_deadline_ <= now) {
        end({close_code::policy, "a message took too long to arrive (--client-timeout-ms)"}, true);
        update_deadline();
    } else if (is_pinged_) {
        close();
    } else {
        is_pinged_ = ping_due_ = true;
        update_deadline();
        wake();
    }
}

Task WebSocketSession::run(std::shared_ptr<WebSocketSession> self,
                           std::unique_ptr<WebSocketHandshake> handshake) {
    WebSocketSession& session = *self;
    session.set_deadline(milliseconds(session.gateway_->options.head_timeout_ms));
    const bool accepted = co_await accept_websocket(session.socket_, std::move(handshake));
    if (!accepted || session.is_closed_) {
        co_return;
    }
    session.stage_ = Stage::open;
    session.heard_at_ = session.gateway_->now;
    session.update_deadline();
    session.wake();
    session.wait_readable();
}

void WebSocketSession::read_on() {
    if (is_reading_ || is_closed_) {
        return;
    }
    if (stage_ == Stage::open && !source_->can_receive()) {
        paused_ = shared_from_this();  // no pending operation keeps it alive
        message_deadline_ = TimePoint::max();
        update_deadline();
        return;
    }
    if (unheard_.empty()) {
        wait_readable();
    } else {
        is_reading_ = true;
        net::post(gateway_->executor, [self = shared_from_this(), this] {
            std::vector<char> rest = std::exchange(unheard_, {});
            received(rest);
            end_reading(!is_closed_);
        });
    }
    paused_.reset();
}

void WebSocketSession::received(std::span<char> bytes) {
    heard_at_ = gateway_->now;
    is_pinged_ = false;
    for (std::size_t heard = 0; !bytes.empty() && stage_ < Stage::over && !close_is_last_;
         ++heard) {
        if (heard == messages_per_turn || (stage_ == Stage::open && !source_->can_receive())) {
            unheard_.assign(bytes.begin(), bytes.end());
            break;
        }
        std::size_t used = 0;
        const FrameParser::Outcome outcome = parser_.parse(bytes, used);
        bytes = bytes.subspan(used);
        switch (outcome) {
            case FrameParser::Outcome::need_more:
                break;
            case FrameParser::Outcome::message:
                received_message();
                break;
            case FrameParser::Outcome::ping:
                received_ping();
                break;
            case FrameParser::Outcome::pong:
                count_control_frame();
                break;
            case FrameParser::Outcome::close:
                end({parser_.reason().code, {}}, true);  // answered with the same code
                break;
            case FrameParser::Outcome::failed:
                end(parser_.reason(), true);
                break;
        }
    }
    time_message();
    charge();
    update_deadline();
}

void WebSocketSession::time_message() {
    if (!parser_.is_inside_message()) {
        parser_.release_memory();
        message_deadline_ = TimePoint::max();
        return;
    }
    if (message_deadline_ == TimePoint::max()) {
        message_began_ = gateway_->now;
    }
    const GatewayOptions& options = gateway_->options;
    message_deadline_ =
        message_began_ + milliseconds(options.body_timeout_ms) +
        milliseconds(1000 * parser_.received_bytes() / options.bytes_per_second_min);
}

void WebSocketSession::received_message() {
    message_deadline_ = TimePoint::max();
    if (stage_ != Stage::open || close_payload_) {
        return;
    }
    if (const auto reason = source_->receive(parser_.payload(), parser_.is_text())) {
        end(*reason, false);
    }
}

bool WebSocketSession::count_control_frame() {
    if (gateway_->now - window_began_ >= std::chrono::seconds(1)) {
        window_began_ = gateway_->now;
        control_frames_ = 0;
    }
    if (++control_frames_ <= gateway_->options.websocket_control_frames_max) {
        return true;
    }
    end({close_code::policy, "too many pings and pongs in one second"}, true);
    return false;
}

void WebSocketSession::received_ping() {
    if (count_control_frame()) {
        pong_ = parser_.payload();
        wake();
    }
}

void WebSocketSession::end(const CloseReason& reason, bool is_last) {
    if (stage_ == Stage::over) {
        return;
    }
    close_is_last_ = close_is_last_ || is_last;
    if (stage_ == Stage::closed_by_us) {
        if (close_is_last_ && output_.empty()) {
            all_sent();
        }
        return;
    }
    if (!close_payload_) {
        close_payload_ = close_payload(reason);
    }
    wake();
}

void WebSocketSession::send() {
    if (stage_ != Stage::handshake) {
        StreamSession::send();
        charge();
        read_on();
    }
}

void WebSocketSession::add_control_frame(Opcode opcode, std::string_view payload) {
    output_.add(frame_header(opcode, payload.size()));
    output_.add(payload);
}

bool WebSocketSession::gather() {
    if (stage_ != Stage::open) {
        return false;
    }
    if (const auto payload = std::exchange(pong_, std::nullopt)) {
        add_control_frame(Opcode::pong, *payload);
    }
    if (std::exchange(ping_due_, false)) {
        add_control_frame(Opcode::ping, {});
    }
    while (!close_payload_ || source_->is_busy()) {
        if (output_.is_full()) {
            return true;
        }
        if (!source_->take(output_)) {
            const auto reason = close_payload_ ? std::nullopt : source_->end_reason();
            if (!reason) {
                return false;
            }
            end(*reason, false);
        }
    }
    source_->detach();
    add_control_frame(Opcode::close, *close_payload_);
    stage_ = Stage::closed_by_us;
    return false;
}

void WebSocketSession::all_sent() {
    if (stage_ != Stage::closed_by_us) {
        return;
    }
    if (close_is_last_) {
        stage_ = Stage::over;
        finish();
    } else {
        set_deadline(milliseconds(gateway_->options.linger_timeout_ms));
    }
}

void WebSocketSession::update_deadline() {
    if (stage_ == Stage::handshake || (stage_ >= Stage::closed_by_us && output_.empty())) {
        return;  // these stages have their own deadlines
    }
    const int idle_ms = gateway_->options.websocket_idle_timeout_ms;
    const TimePoint quiet = heard_at_ + milliseconds(is_pinged_ ? idle_ms : idle_ms / 2);
    set_deadline_at(std::min({quiet, message_deadline_, write_deadline_}));
}

// Counts the memory for messages not handled yet and answers not taken yet. Too much of it ends the
// connection.
void WebSocketSession::charge() {
    const std::size_t kept = unheard_.capacity() + source_->held_bytes();
    const std::size_t needed = parser_.memory() + kept - std::min(kept, kept_bytes_max);
    const bool grows = needed > memory_.bytes();
    const bool has_room = memory_.take(needed);
    // Many unread answers don't need the exception for a single large one.
    if (grows && (!has_room || (source_->is_full() && gateway_->memory.is_exceeded()))) {
        end({close_code::try_again_later,
             "this node has too many large requests and unread responses (--max-buffered-bytes); "
             "reconnect later"},
            true);
        // The unread answers are too large to wait for the client. Later, since the source may have
        // caused this.
        net::post(gateway_->executor, [self = shared_from_this(), this] {
            source_->detach();
            charge();
            wake();
        });
    }
}

}  // namespace cairn::server
