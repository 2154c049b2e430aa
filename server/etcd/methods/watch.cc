#include "server/etcd/methods/watch.h"

#include <algorithm>
#include <utility>

#include "fsm/serialize.h"
#include "server/etcd/methods/key_value.h"

namespace cairn::server::etcd {
namespace {

// One poll passes over this many events that it doesn't send.
constexpr std::size_t skipped_events_max = 1000;
// Revisions share a response up to these sizes. Most gRPC libraries refuse a message over 4 MiB by
// default, so only a single revision makes a larger one. As in etcd, old events get large
// responses.
constexpr std::size_t response_events_max = 10'000;
constexpr std::size_t new_events_bytes_max = std::size_t{256} << 10;
constexpr std::size_t unfragmented_bytes_max = (std::size_t{4} << 20) - 1024;
constexpr std::size_t fragmented_bytes_max = std::size_t{16} << 20;
constexpr std::size_t fragment_bytes_max = std::size_t{1536} << 10;
constexpr std::size_t watch_piece_bytes_max = std::size_t{64} << 10;

// Limits the memory of a watch's bounds. The result is still one byte longer than the longest name,
// so every name compares with it as it does with the whole key.
std::string shortened(const std::string& key) {
    return key.substr(0, fsm::any_name_bytes_max + 1);
}

}  // namespace

// As in etcd, no key means the smallest one.
Watch::Watch(const etcdserverpb::WatchCreateRequest& request)
    : bounds_(std::make_shared<fsm::NameBounds>(
          request.key().empty() ? std::string(1, '\0') : shortened(request.key()),
          shortened(request.range_end()))),
      start_revision_(static_cast<fsm::Index>(std::max<std::int64_t>(request.start_revision(), 0))),
      wants_previous_(request.prev_kv()),
      wants_progress_(request.progress_notify()),
      allows_fragments_(request.fragment()),
      is_replaying_(start_revision_ != 0) {
    for (const int filter : request.filters()) {
        wants_puts_ = wants_puts_ && filter != etcdserverpb::WatchCreateRequest::NOPUT;
        wants_deletes_ = wants_deletes_ && filter != etcdserverpb::WatchCreateRequest::NODELETE;
    }
}

// A cursor can't be in the future, so a watch that starts there leaves out the events until then.
StreamRequest Watch::request(fsm::Index revision, fsm::Index applied_index,
                             bool needs_leader) const {
    const bool is_past = start_revision_ != 0 && start_revision_ <= revision;
    return {.kind = StreamKind::events,
            .name = std::string(names().prefix().substr(0, fsm::any_name_bytes_max)),
            .prefix = !names().is_one(),
            .cursor = fsm::Cursor{is_past ? start_revision_ - 1 : applied_index},
            .transport = StreamTransport::etcd,
            .parameters = {.is_local = !needs_leader},
            .needs_ended_values = wants_previous_,
            .bounds = bounds_};
}

void Watch::start(std::unique_ptr<Subscription> subscription, std::function<void()> on_ready) {
    subscription_ = std::move(subscription);
    subscription_->on_ready = std::move(on_ready);
}

std::size_t Watch::append(const fsm::Event& event, std::string* out) const {
    const bool is_wanted =
        (event.kind == fsm::Event::Kind::deleted ? wants_deletes_ : wants_puts_) &&
        event.at_index >= start_revision_ && names().contains(event.name);
    return is_wanted ? append_event(etcdserverpb::WatchResponse::kEventsFieldNumber, event,
                                    wants_previous_, out)
                     : 0;
}

Watch::Next Watch::poll() {
    if (large_ && !large_->is_measured && subscription_->state() == Subscription::State::open) {
        return measure_large_revision();
    }
    const fsm::Event* event = subscription_->peek();
    for (std::size_t skipped = 0; event != nullptr && append(*event, nullptr) == 0; ++skipped) {
        if (skipped == skipped_events_max) {
            return Next::later;
        }
        subscription_->skip();
        event = subscription_->peek();
    }
    if (subscription_->state() > Subscription::State::open) {
        return subscription_->state() == Subscription::State::lost ? Next::compacted : Next::failed;
    }
    // The size of a response that has begun is known, like that of a measured revision.
    if (event != nullptr &&
        (large_ || event->at_index <= std::max(sent_index_, subscription_->received_index()))) {
        const bool needs_size = !large_ && event->at_index > sent_index_ && !event->last_of_index;
        return needs_size ? measure_ahead(*event) : Next::events;
    }
    if (event != nullptr && subscription_->has_large_entry()) {
        large_ = std::make_unique<LargeRevision>(fsm::Cursor::before(*event));
        return Next::later;
    }
    if (event != nullptr) {
        subscription_->signal_progress();
    }
    const bool has_sent_all = event == nullptr && !subscription_->is_catching_up();
    is_replaying_ = is_replaying_ && !has_sent_all;
    return std::exchange(owes_progress_, false) && has_sent_all ? Next::progress : Next::nothing;
}

Watch::Next Watch::measure_large_revision() {
    const fsm::Index index = large_->begin.index;
    for (std::size_t count = 0; count < skipped_events_max; ++count) {
        const fsm::Event* const event = subscription_->peek();
        if (subscription_->state() != Subscription::State::open) {
            break;  // the next poll reports it
        }
        if (event != nullptr ? event->at_index > index : subscription_->received_index() >= index) {
            large_->is_measured = true;
            subscription_->rewind(large_->begin);
            break;
        }
        if (event == nullptr) {
            subscription_->signal_progress();
            return Next::nothing;
        }
        large_->bytes += append(*event, nullptr);
        subscription_->skip();
    }
    return Next::later;
}

Watch::Next Watch::measure_ahead(const fsm::Event& first) {
    const fsm::Cursor begin = fsm::Cursor::before(first);
    const fsm::Cursor far{begin.index, begin.position + std::uint32_t{response_events_max}};
    bool is_long = false;
    subscription_->for_each_queued(far, [&](const fsm::Event& event) {
        is_long = event.at_index == begin.index;
        return false;
    });
    if (!is_long) {
        return Next::events;
    }
    if (!ahead_ || ahead_->begin != begin) {
        ahead_ = std::make_unique<LargeRevision>(begin);
    }
    std::size_t count = 0;
    subscription_->for_each_queued(ahead_->measured_to, [&](const fsm::Event& event) {
        if (event.at_index != begin.index) {
            return false;
        }
        ahead_->bytes += append(event, nullptr);
        ahead_->measured_to = fsm::Cursor::after(event);
        return ++count < skipped_events_max;
    });
    if (count == skipped_events_max) {
        return Next::later;
    }
    ahead_->is_measured = true;
    large_ = std::move(ahead_);
    return Next::events;
}

fsm::Index Watch::complete_index() const {
    return large_ ? large_->begin.index - 1 : subscription_->complete_index();
}

// As in etcd, only events that the client gets put off progress.
bool Watch::end_interval() {
    owes_progress_ = std::exchange(is_quiet_, true) && wants_progress_;
    return owes_progress_;
}

Watch::Rest Watch::choose_events(fsm::Index newest) {
    is_quiet_ = owes_progress_ = false;
    if (const std::unique_ptr<LargeRevision> large = std::exchange(large_, nullptr)) {
        sent_index_ = large->begin.index;
        return {large->bytes};
    }
    const fsm::Index received = subscription_->received_index();
    const std::size_t bytes_max = !is_replaying_      ? new_events_bytes_max
                                  : allows_fragments_ ? fragmented_bytes_max
                                                      : unfragmented_bytes_max;
    Rest chosen;  // the revisions up to sent_index_
    fsm::Index index = 0;
    std::size_t bytes = 0;
    std::size_t events = 0;
    bool has_all = true;
    const auto choose_up_to_here = [&] {
        if (std::exchange(chosen.bytes, bytes) != bytes) {
            sent_index_ = index;
        }
    };
    subscription_->for_each_unread([&](const fsm::Event& event) {
        if (event.at_index != index) {
            choose_up_to_here();
        }
        if (event.at_index > received) {
            return false;
        }
        index = event.at_index;
        bytes += append(event, nullptr);
        has_all = chosen.bytes == 0 || (bytes <= bytes_max && ++events <= response_events_max);
        return has_all;
    });
    if (has_all) {
        choose_up_to_here();
        // etcd gives old events the newest revision, even if more of them follow.
        sent_index_ =
            is_replaying_ ? std::max(sent_index_, std::min(received, newest)) : sent_index_;
    }
    return chosen;
}

std::size_t Watch::next_fragment_bytes(std::size_t bytes_max) const {
    std::size_t bytes = 0;
    subscription_->for_each_unread([&](const fsm::Event& event) {
        const std::size_t grown = bytes + append(event, nullptr);
        const bool fits = bytes == 0 || grown <= bytes_max;
        bytes = fits ? grown : bytes;
        return fits && bytes < bytes_max;
    });
    return bytes;
}

void Watch::append_piece(etcdserverpb::WatchResponse response, Rest& rest, std::string& out) {
    if (rest.message_bytes == 0) {
        rest.message_bytes = allows_fragments_
                                 ? next_fragment_bytes(std::min(rest.bytes, fragment_bytes_max))
                                 : rest.bytes;
        response.mutable_header()->set_revision(static_cast<std::int64_t>(sent_index_));
        response.set_fragment(rest.message_bytes < rest.bytes);
        fsm::append_serialized(response, out);
        if (rest.message_bytes > watch_piece_bytes_max) {
            return;
        }
    }
    for (std::size_t bytes = 0; rest.message_bytes > 0 && bytes < watch_piece_bytes_max;) {
        const fsm::Event* const event = subscription_->peek();
        if (event == nullptr) {
            break;  // they have to come again
        }
        const std::size_t event_bytes = append(*event, &out);
        if (event_bytes > 0) {
            subscription_->pop();
        } else {
            subscription_->skip();
        }
        bytes += event_bytes;
        rest.bytes -= event_bytes;
        rest.message_bytes -= event_bytes;
    }
    is_replaying_ = is_replaying_ && (rest.bytes > 0 || subscription_->is_catching_up() ||
                                      subscription_->peek() != nullptr);
}

}  // namespace cairn::server::etcd
