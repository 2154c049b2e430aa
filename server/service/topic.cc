#include "server/service/topic.h"

#include <iterator>

#include "raft/core/invariant.h"
#include "server/service/stream_hub.h"

namespace cairn::server {
namespace {

constexpr std::size_t topic_entry_bytes = 176;  // in both containers

}  // namespace

Topic::Topic(StreamHub& hub, bool is_watch) : hub_(hub), is_watch_(is_watch) {}

Topic::~Topic() = default;

void Topic::put(const std::shared_ptr<QueuedEvent>& queued) {
    if (!queue_) {
        queue_ = std::make_unique<Queue>(waiting_.back().account());
        hub_.note_active(*queue_);
    }
    Queue& queue = *queue_;
    queue.bytes.set(queue.bytes.bytes() + topic_entry_bytes);
    const auto added =
        queue.entries.try_emplace(queue.entries.end(), fsm::Cursor::after(queued->event), queued,
                                  queue.bytes, ++event_count_);
    added->second.readers.swap(waiting_);
    for (Subscription& reader : added->second.readers) {
        reader.signal();
    }
    // Most events are sent before the next one comes, so they never need the index of names.
    if (!is_watch_ || queue.entries.size() == 1) {
        return;
    }
    if (queue.newest.empty()) {
        queue.newest.emplace(queue.entries.begin()->second.queued->event.name,
                             queue.entries.begin());
    }
    if (const auto found = queue.newest.find(queued->event.name); found != queue.newest.end()) {
        const Entries::iterator older = found->second;
        AutoUnlinkList<Subscription>& later = std::next(older)->second.readers;
        later.splice(later.end(), older->second.readers);
        if (is_part_of_transaction(older->second.queued->event, queue.whole_index)) {
            queue.whole_index = queued->event.at_index;
        }
        erase(older);
    }
    queue.newest.emplace(queued->event.name, added);
}

const Topic::Entry* Topic::after(const fsm::Cursor& place) const {
    if (!queue_) {
        return nullptr;
    }
    const auto next = queue_->entries.upper_bound(place);
    return next == queue_->entries.end() ? nullptr : &next->second;
}

void Topic::join(Subscription& reader, const fsm::Cursor& seen) {
    ++reader_count_;
    advance(reader, seen);
}

bool Topic::advance(Subscription& reader, const fsm::Cursor& seen) {
    reader.unlink();
    auto* const next = const_cast<Entry*>(after(seen));
    if (next != nullptr) {
        next->readers.push_front(reader);
    } else {
        waiting_.push_back(reader);
    }
    if (trim() && queue_) {
        hub_.note_active(*queue_);
    }
    return next == nullptr;
}

bool Topic::leave(Subscription& reader) {
    RAFT_ASSERT(reader_count_ > 0);
    reader.unlink();
    if (--reader_count_ == 0 && queue_) {
        const std::size_t event_count = queue_->entries.size();
        hub_.discard(std::move(queue_), event_count);
    } else if (trim() && queue_) {
        queue_->active_at = hub_.now();
    }
    return reader_count_ > 0;
}

bool Topic::trim() {
    bool has_erased = false;
    while (queue_ && queue_->entries.begin()->second.readers.empty()) {
        has_erased = true;
        erase(queue_->entries.begin());
        if (queue_->entries.empty()) {
            queue_.reset();
        }
    }
    if (queue_) {
        queue_->bytes.set_account(queue_->entries.begin()->second.readers.back().account());
    }
    return has_erased;
}

void Topic::erase(Entries::iterator entry) {
    if (!queue_->newest.empty()) {
        queue_->newest.erase(entry->second.queued->event.name);
    }
    queue_->entries.erase(entry);
    queue_->bytes.set(queue_->bytes.bytes() - topic_entry_bytes);
}

// A reader that leaves can take this queue and its topic with it.
void Topic::Queue::drop() {
    const fsm::Event& first = entries.begin()->second.queued->event;
    const fsm::Cursor before{first.at_index, first.at_position};
    AutoUnlinkList<Subscription> slowest;
    slowest.swap(entries.begin()->second.readers);
    while (!slowest.empty()) {
        slowest.front().hub_->statistics_.overflowed.add();
        slowest.front().fall_behind(before);
    }
}

}  // namespace cairn::server
