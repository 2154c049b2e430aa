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

// Whether a watch that skips this event holds half a transaction until it gets the replacement.
// Events up to `whole_index` may be such replacements themselves.
inline bool is_part_of_transaction(const fsm::Event& event, fsm::Index whole_index) {
    return event.at_position > 0 || !event.last_of_index || event.at_index <= whole_index;
}

// The same message. If it is large, it counts for the account until it is sent. Small ones count
// with the connection that they wait in.
SharedMessage charged_message(SharedMessage message, const SharedAccount& account);

class QueuedEvent;

// The events that keep their small messages for other readers. Only the newest do: otherwise a fast
// reader would multiply what a slow one has to hold, even one that needs no such messages.
class MessageCache {
 public:
    static constexpr std::size_t bytes_max = std::size_t{1} << 20;
    static_assert(small_buffer_bytes_max < bytes_max, "every small message must fit");

    // The event is about to keep a message of this size. Older events may lose theirs.
    void add(QueuedEvent& event, std::size_t message_bytes);

 private:
    AutoUnlinkList<QueuedEvent> events_;  // the oldest first
    std::uint64_t added_bytes_ = 0;
};

class QueuedEvent : public AutoUnlinkHook {
 public:
    QueuedEvent(const fsm::Event& happened, std::int64_t utc_offset_ns, std::int64_t steady_ns)
        : event(happened),
          applied_ns(steady_ns),
          bytes(sizeof(QueuedEvent) + content_bytes_of(happened)),
          utc_offset_ns_(utc_offset_ns) {}

    // Whether message_for() needs no new memory.
    bool has_message_for(const StreamRequest& request, bool more) const;
    // Like charged_message(). `bytes` has a holder.
    SharedMessage message_for(const StreamRequest& request, bool more, const SharedAccount& account,
                              MessageCache& cache);

    const fsm::Event event;
    const std::int64_t applied_ns;
    SharedBytes bytes;

    struct LargeMessage;

 private:
    friend class MessageCache;

    struct CachedMessage {
        const StreamFormat* format;
        StreamKind kind;
        bool more;
        SharedMessage small = nullptr;
        std::weak_ptr<LargeMessage> large = {};  // a slow reader shouldn't keep the values twice
    };

    std::size_t place_of(const StreamRequest& request, bool more) const;
    void drop_small_messages();

    const std::int64_t utc_offset_ns_;
    std::uint64_t cached_at_bytes_ = 0;  // MessageCache::added_bytes_ when it entered the cache
    boost::container::small_vector<CachedMessage, 1> formatted_;
};

}  // namespace cairn::server
