#include "server/streams/stream_source.h"

#include <string>
#include <utility>

namespace cairn::server {

SingleStream::SingleStream(std::unique_ptr<Subscription> subscription,
                           std::size_t message_bytes_max)
    : subscription_(std::move(subscription)), message_bytes_max_(message_bytes_max) {
    subscription_->on_ready = [this] {
        if (on_ready) {
            on_ready();
        }
    };
}

bool SingleStream::take(StreamOutput& output) {
    SharedMessage message = subscription_->next();
    if (!message) {
        return false;
    }
    output.add_frame(std::move(message));
    return true;
}

std::optional<CloseReason> SingleStream::end_reason() const {
    if (subscription_->state() == Subscription::State::open) {
        return std::nullopt;
    }
    std::string text = "the client reads too slowly; reconnect";
    if (subscription_->failure() == Failure::no_leader) {
        text = "this node has no leader; reconnect to another";
    } else if (subscription_->history_lost()) {
        text = "this node received a snapshot and missed changes; reconnect";
    }
    if (subscription_->cursor()) {
        text += " with cursor=" + subscription_->cursor()->format();
    }
    return CloseReason{close_code::try_again_later, std::move(text)};
}

std::optional<CloseReason> SingleStream::receive(std::string_view /*message*/, bool /*is_text*/) {
    return CloseReason{close_code::unsupported_data,
                       "this stream accepts no messages; to send commands, use /v1/stream"};
}

FrameLimits SingleStream::frame_limits() const {
    FrameLimits limits;
    limits.message_bytes_max = message_bytes_max_;
    limits.keeps_messages = false;
    return limits;
}

}  // namespace cairn::server
