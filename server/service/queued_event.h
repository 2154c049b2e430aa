// An event that streams have yet to send, and the messages that are made of it. All topics share
// the event, and all readers with the same format share its message.
//
// For the gateway thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include <boost/container/small_vector.hpp>

#include "server/budget/charge.h"
#include "server/service/stream_request.h"

namespace cairn::server {

// The name and the values, which it shares with the node for a while.
std::size_t content_bytes_of(const fsm::Event& event);

// The same message. If it is large, it counts for the account until it is sent. Small ones count
// with the connection that they wait in.
SharedMessage charged_message(SharedMessage message, const SharedAccount& account);

class QueuedEvent {
 public:
    QueuedEvent(const fsm::Event& happened, std::int64_t utc_offset_ns, std::int64_t steady_ns)
        : event(happened),
          applied_ns(steady_ns),
          bytes(sizeof(QueuedEvent) + content_bytes_of(happened)),
          utc_offset_ns_(utc_offset_ns) {}

    // Whether message_for() needs no new memory.
    bool has_message_for(const StreamRequest& request) const;
    // Like charged_message(). `bytes` has a holder.
    SharedMessage message_for(const StreamRequest& request, const SharedAccount& account);

    const fsm::Event event;
    const std::int64_t applied_ns;
    SharedBytes bytes;

    struct LargeMessage;

 private:
    struct Formatted {
        const StreamFormat* format;
        StreamKind kind;
        SharedMessage small = nullptr;
        std::weak_ptr<LargeMessage> large = {};  // a slow reader shouldn't keep the values twice
    };

    std::size_t place_of(const StreamRequest& request) const;

    const std::int64_t utc_offset_ns_;
    boost::container::small_vector<Formatted, 1> formatted_;
};

}  // namespace cairn::server
