// The stream hubs of one gateway thread: the default store's, and one for each other store that
// has streams. Used on that thread; the functions are those of StreamHub.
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
          statistics_(statistics) {
        of(Caller());
    }

    // The hub of the caller's store. Valid until the next tick() in which it is unused.
    StreamHub& of(const Caller& caller) {
        auto store = caller.store() != nullptr ? caller.store()->view : nullptr;
        // A stopped service has no backend, and its streams end anyway.
        return hubs_
            .try_emplace(is_stopped_ ? fsm::default_store_id : caller.store_id(), backend_, limits_,
                         pool_, charges_, statistics_, system_clock(), std::move(store))
            .first->second;
    }
    void tick(std::chrono::steady_clock::time_point now) {
        for (auto& [store, hub] : hubs_) {
            hub.tick(now);
        }
        // A store without listeners needs no reads that show its freshness.
        std::erase_if(hubs_, [](const auto& each) {
            return each.first != fsm::default_store_id && each.second.is_unused();
        });
    }
    void beat(std::chrono::steady_clock::time_point now) {
        for (auto& [store, hub] : hubs_) {
            hub.beat(now);
        }
    }
    void stop() {
        is_stopped_ = true;
        for (auto& [store, hub] : hubs_) {
            hub.stop();
        }
    }
    std::chrono::milliseconds beat_interval() const {
        auto interval = std::chrono::milliseconds::max();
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
    bool is_stopped_ = false;
};

}  // namespace cairn::server
