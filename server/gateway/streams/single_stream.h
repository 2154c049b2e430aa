// The source of a WebSocket with one subscription, which is open. It accepts no messages.
//
// Used on the gateway thread, owned by the WebSocket's session.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string_view>

#include "server/connections/streams/stream_source.h"
#include "server/service/subscription.h"

namespace cairn::server {

class SingleStream : public StreamSource {
 public:
    SingleStream(std::unique_ptr<Subscription> subscription, std::size_t message_bytes_max);

    std::optional<Outgoing> take() override;
    void prefetch() const override;
    std::optional<CloseReason> end_reason() const override;
    Awaitable<std::optional<CloseReason>> receive(std::shared_ptr<void> owner,
                                                  std::string_view message, bool is_text) override;
    std::size_t message_bytes_max() const override { return message_bytes_max_; }
    void detach() override { subscription_.reset(); }

 private:
    std::unique_ptr<Subscription> subscription_;
    std::size_t message_bytes_max_;
};

}  // namespace cairn::server
