#include "server/service/queued_event.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

struct QueuedEvent::LargeMessage {
    explicit LargeMessage(SharedMessage message)
        : text(std::move(message)), bytes(text->capacity()) {}

    const SharedMessage text;
    SharedBytes bytes;
};

namespace {

SharedMessage held_by(const std::shared_ptr<QueuedEvent::LargeMessage>& message,
                      const SharedAccount& account) {
    struct ChargedMessage {
        ChargedMessage(std::shared_ptr<QueuedEvent::LargeMessage> large, const SharedAccount& payer)
            : shared(std::move(large)),
              charge(Use::response, payer),
              holder(shared->bytes, charge) {}

        const std::shared_ptr<QueuedEvent::LargeMessage> shared;
        Charge charge;
        SharedBytes::Holder holder;
    };
    return {std::make_shared<ChargedMessage>(message, account), message->text.get()};
}

}  // namespace

std::size_t content_bytes_of(const fsm::Event& event) {
    return event.name.size() + event.value.bytes.size() +
           (event.prev_value ? event.prev_value->bytes.size() : 0);
}

SharedMessage charged_message(SharedMessage message, const SharedAccount& account) {
    if (message->size() <= small_buffer_bytes_max) {
        return message;
    }
    return held_by(std::make_shared<QueuedEvent::LargeMessage>(std::move(message)), account);
}

void MessageCache::add(QueuedEvent& event, std::size_t message_bytes) {
    added_bytes_ += message_bytes;
    while (!events_.empty() && added_bytes_ - events_.front().cached_at_bytes_ > bytes_max) {
        events_.front().drop_small_messages();
        events_.pop_front();
    }
    if (!event.is_linked()) {
        event.cached_at_bytes_ = added_bytes_ - message_bytes;
        events_.push_back(event);
    }
    event.bytes.resize(event.bytes.size() + message_bytes);
}

void QueuedEvent::drop_small_messages() {
    for (CachedMessage& formatted : formatted_) {
        formatted.small = nullptr;
    }
    bytes.resize(sizeof(QueuedEvent) + content_bytes_of(event));
}

std::size_t QueuedEvent::place_of(const StreamRequest& request, bool more) const {
    const auto found = std::ranges::find_if(formatted_, [&](const CachedMessage& each) {
        return each.format == request.format && each.kind == request.kind && each.more == more;
    });
    return static_cast<std::size_t>(found - formatted_.begin());
}

bool QueuedEvent::has_message_for(const StreamRequest& request, bool more) const {
    const std::size_t place = place_of(request, more);
    return place < formatted_.size() &&
           (formatted_[place].small || !formatted_[place].large.expired());
}

SharedMessage QueuedEvent::message_for(const StreamRequest& request, bool more,
                                       const SharedAccount& account, MessageCache& cache) {
    const std::size_t place = place_of(request, more);
    if (place == formatted_.size()) {
        formatted_.push_back({request.format, request.kind, more});
    }
    CachedMessage& formatted = formatted_[place];
    if (formatted.small) {
        return formatted.small;
    }
    std::shared_ptr<LargeMessage> large = formatted.large.lock();
    if (!large) {
        SharedMessage message = request.format->event(event, request.kind, utc_offset_ns_,
                                                      fsm::Cursor::after(event), more);
        if (message->size() <= small_buffer_bytes_max) {
            cache.add(*this, sizeof(std::string) + message->capacity());
            return formatted.small = std::move(message);
        }
        formatted.large = large = std::make_shared<LargeMessage>(std::move(message));
    }
    return held_by(large, account);
}

}  // namespace cairn::server
