#include "server/gateway/streams/single_stream.h"

#include <string>
#include <utility>

#include "server/base/prefetch.h"

namespace cairn::server {

SingleStream::SingleStream(std::unique_ptr<Subscription> subscription,
                           std::size_t message_bytes_max)
    : subscription_(std::move(subscription)), message_bytes_max_(message_bytes_max) {
    subscription_->on_ready = [this] { on_ready(); };
}

std::optional<Outgoing> SingleStream::take() {
    SharedMessage message = subscription_ ? subscription_->next() : nullptr;
    if (!message) {
        return std::nullopt;
    }
    const std::string_view whole = *message;
    return Outgoing{{}, whole, std::move(message)};
}

void SingleStream::prefetch() const {
    if (subscription_) {
        prefetch_object(*subscription_);
    }
}

std::optional<CloseReason> SingleStream::end_reason() const {
    if (!subscription_ || subscription_->state() == Subscription::State::open) {
        return std::nullopt;
    }
    if (subscription_->caller().is_undecided()) {
        return undecided_access;
    }
    if (!subscription_->caller().is_admitted()) {
        return subscription_->caller().has_wrong_store() ? lost_store : lost_access;
    }
    if (subscription_->has_lost_right()) {
        return lost_right;
    }
    std::string text = subscription_->failure() == Failure::no_leader
                           ? "this node has no leader; reconnect to another"
                       : subscription_->failure() == Failure::suspended
                           ? "the store is suspended; reconnect later"
                           : "this node can't continue the stream; reconnect";
    if (subscription_->cursor()) {
        text += " with cursor=" + subscription_->cursor()->format();
    }
    return CloseReason{close_code::try_again_later, std::move(text)};
}

Awaitable<std::optional<CloseReason>> SingleStream::receive(std::shared_ptr<void> /*owner*/,
                                                            std::string_view /*message*/,
                                                            bool /*is_text*/) {
    co_return CloseReason{close_code::unsupported_data,
                          "this stream accepts no messages; to send commands, use /v1/stream"};
}

}  // namespace cairn::server
