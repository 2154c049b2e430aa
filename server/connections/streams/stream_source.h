// Where a WebSocket takes its messages from and where it passes messages to: one subscription,
// many with commands, or a method of the etcd API.
//
// Used on the gateway thread, owned by the WebSocket's session. It has no socket.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/base/coroutine.h"
#include "server/connections/streams/frame_guard.h"
#include "server/service/stream_request.h"

namespace cairn::server {

struct CloseReason {
    std::uint16_t code = 0;
    std::string text;
};

inline const CloseReason lost_access{close_code::policy, "the token was revoked or has expired"};
inline const CloseReason lost_right{close_code::policy, "your roles no longer allow reading this"};
inline const CloseReason undecided_access{
    close_code::try_again_later, "this node doesn't know the access tokens yet; reconnect"};
inline const CloseReason lost_store{close_code::try_again_later,
                                    "the store was deleted or replaced"};

// One message for the client: `prefix`, then `rest`.
struct Outgoing {
    std::string prefix;
    std::string_view rest;  // a part of `shared`
    SharedMessage shared;
    bool is_last = true;  // otherwise the next one continues the same message
};

class StreamSource {
 public:
    virtual ~StreamSource() = default;

    // The next message; none if there is none now.
    virtual std::optional<Outgoing> take() = 0;
    // See Sender::prefetch().
    virtual void prefetch() const {}
    // Why the connection must end. Asked when take() has none.
    virtual std::optional<CloseReason> end_reason() const = 0;
    // Handles a message from the client; one at a time. Returns why the connection must end, if it
    // must. `owner` keeps the source alive for as long as the message is worked on.
    virtual Awaitable<std::optional<CloseReason>> receive(std::shared_ptr<void> owner,
                                                          std::string_view message,
                                                          bool is_text) = 0;
    // Of a message from the client.
    virtual std::size_t message_bytes_max() const = 0;
    // Whether the client still waits for answers.
    virtual bool is_busy() const { return false; }
    // Whether too many answers are unread. Nothing should be received then.
    virtual bool is_full() const { return false; }
    // The connection is closing, so commands that wait for a name must not get it any more.
    virtual void end_waits() {}
    // Ends its subscriptions, and drops the answers to its commands. It may be called again.
    virtual void detach() = 0;

    // Called when there may be a message or a reason to end.
    std::function<void()> on_ready = [] {};
};

}  // namespace cairn::server
