// A hub of streams whose openings the test answers one by one, and what its streams say, parsed.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "server/service/stream_hub.h"
#include "tests/unit/server/support/played_node.h"
#include "tests/unit/server/support/pool_check.h"

namespace cairn::server {

using json = nlohmann::json;
using Kind = StreamKind;

inline fsm::Event created(const std::string& name, fsm::Index at_index) {
    return created_event(name, at_index, "v" + std::to_string(at_index));
}

inline fsm::Event updated(const std::string& name, fsm::Index at_index) {
    fsm::Event event = created(name, at_index);
    event.kind = fsm::Event::Kind::updated;
    event.prev_value = value_of("before", at_index - 1);
    return event;
}

inline fsm::Event deleted(const std::string& name, fsm::Index at_index) {
    fsm::Event event = created(name, at_index);
    event.kind = fsm::Event::Kind::deleted;
    event.value = value_of("old", at_index - 1);
    return event;
}

// Streams are opened when the test says so.
struct Bench {
    explicit Bench(const StreamLimits& limits = {}, const PoolLimits& pool_limits = {})
        : pool(pool_limits),
          hub(backend, limits, pool, charges, statistics, system_clock(),
              unowned<StoreView>(backend.view())) {}

    std::shared_ptr<Subscription> subscribe(Kind kind, std::string name, bool prefix = false,
                                            std::optional<fsm::Cursor> cursor = std::nullopt) {
        return hub.subscribe(stream_request(kind, std::move(name), prefix, cursor),
                             std::make_shared<Caller>(anyone()), pool.account_of(0));
    }

    // Answers the newest opening.
    void open(fsm::Index applied_index, std::vector<fsm::ListItem> present = {},
              std::vector<fsm::Event> replay = {}, bool gap = false) {
        const std::shared_ptr<StreamOpen> answer = backend.opens.back();
        answer->applied_index = applied_index;
        answer->present.items = std::move(present);
        answer->replay = std::move(replay);
        answer->gap = gap;
        answer->on_done();
    }

    Pool pool;
    PoolCheck pool_check{pool};
    PlayedNode backend;
    StreamStatistics statistics;
    ChargeQueue charges;
    StreamHub hub;
};

inline std::vector<json> take_all(Subscription& subscription) {
    std::vector<json> messages;
    while (const SharedMessage message = subscription.next()) {
        messages.push_back(json::parse(*message));
    }
    return messages;
}

inline json take_one(Subscription& subscription) {
    const std::vector<json> messages = take_all(subscription);
    REQUIRE(messages.size() == 1);
    return messages.front();
}

inline std::vector<std::string> cursors(const std::vector<json>& messages) {
    std::vector<std::string> all;
    for (const json& message : messages) {
        all.push_back(message.at("cursor"));
    }
    return all;
}

using Strings = std::vector<std::string>;

}  // namespace cairn::server
