// The stream hubs of one gateway thread: one for each store that has streams. Used on that thread;
// the functions are those of StreamHub.
#pragma once

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>

#include "server/service/stream_hub.h"

namespace cairn::server {

class StreamHubs {
 public:
    StreamHubs(Backend& backend, const StreamLimits& limits, Pool& pool, ChargeQueue& charges,
               StreamStatistics& statistics)
        : backend_(backend),
          limits_(limits),
          pool_(pool),
          charges_(charges),
          statistics_(statistics) {}

    // The hub of the caller's store. Valid until the next tick() in which it is unused.
    // Not after stop().
    StreamHub& of(const Caller& caller) {
        const auto [found, is_new] =
            hubs_.try_emplace(caller.store_id(), backend_, limits_, pool_, charges_, statistics_,
                              system_clock(), caller.store().view);
        if (is_new) {
            found->second.beat(std::chrono::steady_clock::now());  // sets the hub's time
        }
        return found->second;
    }
    void tick(std::chrono::steady_clock::time_point now) {
        for (auto& [store, hub] : hubs_) {
            hub.tick(now);
        }
        // A store without listeners needs no reads that show its freshness.
        std::erase_if(hubs_, [](const auto& each) { return each.second.is_unused(); });
    }
    void beat(std::chrono::steady_clock::time_point now) {
        for (auto& [store, hub] : hubs_) {
            hub.beat(now);
        }
    }
    void stop() {
        for (auto& [store, hub] : hubs_) {
            hub.stop();
        }
    }
    std::chrono::milliseconds beat_interval() const {
        auto interval = Subscription::beat_interval_max;
        for (const auto& [store, hub] : hubs_) {
            interval = std::min(interval, hub.beat_interval());
        }
        return interval;
    }
    std::size_t size() const {
        std::size_t count = 0;
        for (const auto& [store, hub] : hubs_) {
            count += hub.size();
        }
        return count;
    }

 private:
    Backend& backend_;
    const StreamLimits limits_;
    Pool& pool_;
    ChargeQueue& charges_;
    StreamStatistics& statistics_;
    std::map<fsm::StoreId, StreamHub> hubs_;
};

}  // namespace cairn::server
