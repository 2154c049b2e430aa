// Sends the events of each turn to the gateways that have streams in this store, as one batch.
//
// Owned by the read service, on the Raft thread. A channel must be removed before it is destroyed.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "fsm/state_machine.h"
#include "server/base/duration.h"
#include "server/store/backend.h"

namespace cairn::server {

// Returns the next events after `place` from memory, for a channel that has missed them.
inline std::shared_ptr<EventBatch> late_batch(const fsm::StateMachine& data, fsm::StoreId store,
                                              const fsm::Cursor& place, std::size_t events_max) {
    auto batch = std::make_shared<EventBatch>();
    std::size_t work = 0;
    batch->history_lost = !data.history().replay(place, {"", fsm::end_of_prefix("")}, events_max,
                                                 batch->events, work);
    batch->is_late = true;
    batch->store = store;
    batch->utc_offset_ns = data.utc_offset_ns();
    const bool has_all = batch->events.size() < events_max;
    // The entry of the last one may have more events.
    batch->applied_index = has_all ? data.applied_index() : batch->events.back().at_index - 1;
    return batch;
}

class EventPublisher {
 public:
    explicit EventPublisher(fsm::StoreId store) : store_(store) {}

    bool has_listeners() const { return !listeners_.empty(); }
    void add(ReplyChannel& channel) {
        if (std::ranges::find(listeners_, &channel) == listeners_.end()) {
            listeners_.push_back(&channel);
        }
    }
    void remove(ReplyChannel& channel) { std::erase(listeners_, &channel); }

    // Moves the events to the result, which is null if there are none. The time is steady.
    std::shared_ptr<const std::vector<fsm::Event>> publish(std::vector<fsm::Event>& events,
                                                           const fsm::StateSummary& state,
                                                           std::int64_t now_ns) {
        if (events.empty() && (listeners_.empty() || now_ns - published_ns_ < quiet_interval_ns)) {
            return nullptr;
        }
        published_ns_ = now_ns;
        const auto batch = std::make_shared<EventBatch>();
        batch->events.swap(events);
        batch->applied_index = state.applied_index();
        batch->utc_offset_ns = state.utc_offset_ns();
        batch->applied_ns = now_ns;
        batch->store = store_;
        for (ReplyChannel* listener : listeners_) {
            listener->published(batch);
        }
        events.reserve(std::min(batch->events.size(), reserved_events_max));
        return {batch, batch->events.empty() ? nullptr : &batch->events};
    }

    // A snapshot has replaced the state as it was at entry `last`.
    void on_installed(fsm::Index last) {
        for (ReplyChannel* listener : listeners_) {
            listener->installed(store_, last);
        }
    }

 private:
    // Streams get the applied index at least this often, even without events.
    static constexpr std::int64_t quiet_interval_ns = 1000 * ns_per_ms;
    // The next turn probably has as many events as the last.
    static constexpr std::size_t reserved_events_max = 256;

    const fsm::StoreId store_;
    std::vector<ReplyChannel*> listeners_;
    std::int64_t published_ns_ = 0;
};

}  // namespace cairn::server
