// Where a WebSocket takes its messages from and where it passes messages to: one subscription
// (SingleStream), or many with commands (stream_multiplexer.h).
//
// Used on the gateway thread, owned by the WebSocket's session. It has no socket.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "server/streams/stream_output.h"
#include "server/streams/subscription.h"
#include "server/streams/websocket_frame.h"

namespace cairn::server {

class StreamSource {
 public:
    virtual ~StreamSource() = default;

    // Adds the next frame; false if there is none now.
    virtual bool take(StreamOutput& output) = 0;
    // Why the connection must end. Asked when take() has none.
    virtual std::optional<CloseReason> end_reason() const { return std::nullopt; }
    // Handles a message from the client. Returns why the connection must end, if it must.
    virtual std::optional<CloseReason> receive(std::string_view message, bool is_text) = 0;
    // For messages from the client.
    virtual FrameLimits frame_limits() const = 0;
    // Whether the client still waits for answers.
    virtual bool is_busy() const { return false; }
    // Whether too many answers are unread.
    virtual bool is_full() const { return false; }
    // Whether receive() may be called.
    virtual bool can_receive() const { return true; }
    // Memory for answers that the client hasn't taken.
    virtual std::size_t held_bytes() const { return 0; }
    // Ends its subscriptions and commands. It may be called again.
    virtual void detach() = 0;

    // Called when there may be a frame or a reason to end, or it can receive again.
    std::function<void()> on_ready;
};

// One subscription that is open. It accepts no messages.
class SingleStream : public StreamSource {
 public:
    SingleStream(std::unique_ptr<Subscription> subscription, std::size_t message_bytes_max);

    bool take(StreamOutput& output) override;
    std::optional<CloseReason> end_reason() const override;
    std::optional<CloseReason> receive(std::string_view message, bool is_text) override;
    FrameLimits frame_limits() const override;
    void detach() override { subscription_.reset(); }

 private:
    std::unique_ptr<Subscription> subscription_;
    std::size_t message_bytes_max_;
};

}  // namespace cairn::server
