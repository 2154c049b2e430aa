#include "server/node/peers/position_exchange.h"

#include <map>
#include <optional>
#include <vector>

#include <doctest/doctest.h>

#include "raft/core/random.h"

namespace {

using namespace cairn;
using server::PositionExchange;

// Node 1 has the stores, and node 2 learns their positions.
struct ExchangingPair {
    using Positions = std::map<fsm::StoreId, PositionExchange::Position>;
    static constexpr fsm::StoreId stores = 5;

    void send(bool is_heard) {
        sent[++now_ns] = current;
        first->write(2, is_heard, now_ns, forward.emplace_back());
        second->write(1, true, ++now_ns, backward.emplace_back());
    }
    bool has_learned(Positions expected) const {
        bool is_same = true;
        for (fsm::StoreId store = 1; store <= stores; ++store) {
            is_same = is_same && second->position_of(1, store) == expected[store];
        }
        return is_same;
    }

    std::optional<PositionExchange> first{1};
    std::optional<PositionExchange> second{2};
    Positions current;
    std::map<std::int64_t, Positions> sent;
    std::vector<server::v1::LogPositions> forward;
    std::vector<server::v1::LogPositions> backward;
    std::int64_t now_ns = 0;
};

TEST_CASE("position exchange: lost, repeated and late heartbeats confirm no earlier positions") {
    ExchangingPair pair;
    raft::Random random(1);
    const auto recent = [&](const auto& all) {
        return all.at(all.size() - random.between(1, std::min<std::size_t>(all.size(), 4)));
    };
    int confirmed = 0;
    for (std::uint64_t step = 3; step < 5000; ++step) {
        const fsm::StoreId store = random.between(1, ExchangingPair::stores);
        if (const std::uint64_t choice = random.between(0, 40); choice == 0) {
            pair.first.emplace(step);
            pair.current.clear();
        } else if (choice == 1) {
            pair.second.emplace(step);
        } else if (choice < 5) {
            pair.first->erase_store(store);
            pair.current.erase(store);
        } else {
            pair.first->set(store, pair.current[store] = {1, step});
        }
        pair.send(random.between(0, 9) != 0);
        pair.second->read(1, recent(pair.forward));
        pair.first->read(2, recent(pair.backward));
        if (const std::optional<std::int64_t> at_ns = pair.second->confirmed_ns(1)) {
            ++confirmed;
            REQUIRE(std::any_of(pair.sent.upper_bound(*at_ns), pair.sent.end(),
                                [&](const auto& each) { return pair.has_learned(each.second); }));
        }
    }
    CHECK(confirmed > 2500);
    for (int round = 0; round < 5; ++round) {
        pair.send(true);
        pair.second->read(1, pair.forward.back());
        pair.first->read(2, pair.backward.back());
    }
    CHECK(pair.has_learned(pair.current));
    CHECK(pair.forward.back().stores().empty());
}

}  // namespace
