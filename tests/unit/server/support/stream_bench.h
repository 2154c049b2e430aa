// A hub of streams over a node that the test plays, for the tests of how events come to streams and
// of what waits for them.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/service/stream_hub.h"
#include "tests/unit/server/support/played_node.h"
#include "tests/unit/server/support/pool_check.h"

namespace cairn::server {

using Indexes = std::vector<fsm::Index>;

// Streams get every part at once.
struct StreamBench {
    explicit StreamBench(const PoolLimits& pool_limits = {}, const StreamLimits& limits = {})
        : pool(pool_limits),
          hub(node, limits, pool, charges, statistics, system_clock(),
              unowned<StoreView>(node.view())) {
        node.on_open = [this](StreamOpen& open) {
            answer(open);
            open.on_done();
        };
    }

    // As ReadService::serve_open().
    void answer(StreamOpen& open) const {
        open.applied_index = index;
        const fsm::Cursor after = open.after.value_or(fsm::Cursor{index});
        open.gap = after < oldest;
        for (const fsm::Event& event : replay) {
            const bool matches =
                open.prefix ? event.name.starts_with(open.name) : event.name == open.name;
            if (!open.gap && matches && after < fsm::Cursor::after(event) &&
                open.replay.size() < open.items_max) {
                open.replay.push_back(event);
            }
        }
        if (open.gap) {
            open.listed = "";
        }
        if (!open.listed || open.replay.size() == open.items_max) {
            return;
        }
        for (const fsm::ListItem& item : present) {
            if (item.name > *open.listed) {
                if (open.present.items.size() == open.items_max) {
                    open.present.next = open.present.items.back().name;
                    return;
                }
                open.present.items.push_back(item);
            }
        }
    }

    std::shared_ptr<Subscription> subscribe_unread(const StreamRequest& request, UserId user = 0) {
        return hub.subscribe(request, std::make_shared<Caller>(anyone()), pool.account_of(user));
    }

    std::shared_ptr<Subscription> subscribe(StreamKind kind, std::string name, bool prefix = false,
                                            std::optional<fsm::Cursor> cursor = std::nullopt) {
        auto subscription = subscribe_unread(stream_request(kind, std::move(name), prefix, cursor));
        while (subscription->next()) {
        }
        return subscription;
    }

    std::vector<std::shared_ptr<Subscription>> subscribe_many(std::size_t count, StreamKind kind,
                                                              const std::string& name,
                                                              bool prefix = false) {
        std::vector<std::shared_ptr<Subscription>> all(count);
        std::generate(all.begin(), all.end(), [&] { return subscribe(kind, name, prefix); });
        return all;
    }

    // One event an entry, with this name.
    void publish(const std::vector<std::string>& names, std::size_t bytes = 1) {
        std::vector<fsm::Event> events;
        for (const std::string& name : names) {
            events.push_back(created_event(name, ++index, std::string(bytes, 'x')));
        }
        replay.insert(replay.end(), events.begin(), events.end());
        node.publish(std::move(events), index);
    }

    void tick(std::chrono::seconds passed = {}) {
        now += passed;
        charges.serve(now);
        hub.tick(now);
    }

    std::size_t queued_bytes() const { return pool.balance().of(Use::events); }

    Pool pool;
    PoolCheck pool_check{pool};
    PlayedNode node;
    StreamStatistics statistics;
    fsm::Index index = 1;
    std::vector<fsm::ListItem> present;  // by name
    std::vector<fsm::Event> replay;
    fsm::Cursor oldest{0, 0};  // earlier events are no longer kept
    std::chrono::steady_clock::time_point now;
    ChargeQueue charges;
    StreamHub hub;
};

inline Indexes take(Subscription& subscription) {
    Indexes indexes;
    while (subscription.next()) {
        indexes.push_back(subscription.cursor()->index);
    }
    return indexes;
}

}  // namespace cairn::server
