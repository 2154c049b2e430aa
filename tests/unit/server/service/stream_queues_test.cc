// What waits for readers of streams, all together: what counts, and what becomes of it when it is
// too much.
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "server/service/subscription.h"
#include "tests/unit/server/support/stream_bench.h"

namespace cairn::server {
namespace {

using Kind = StreamKind;

// Values of one byte, by name.
std::vector<fsm::ListItem> many_present(fsm::Index count) {
    std::vector<fsm::ListItem> present;
    for (fsm::Index index = 1; index <= count; ++index) {
        present.push_back({"p" + std::to_string(10'000 + index), value_of("x", index)});
    }
    return present;
}

}  // namespace

TEST_CASE("stream queues: an event and its message count once, until the last reader has them") {
    StreamBench bench;
    const Balance& balance = bench.pool.balance();
    {
        const auto readers = bench.subscribe_many(10, Kind::events, "a");
        const auto watches = bench.subscribe_many(10, Kind::watch, "", true);
        CHECK(balance.transient() == 0);
        bench.publish({"a"}, 100'000);
        CHECK(bench.queued_bytes() / 100'000 == 1);
        bench.publish({"a"}, 100'000);
        CHECK(bench.queued_bytes() / 100'000 == 2);
        for (const auto& watch : watches) {
            CHECK(take(*watch) == Indexes{3});
        }
        std::vector<SharedMessage> unsent;
        for (const auto& reader : readers) {
            CHECK(bench.queued_bytes() / 100'000 == 2);
            unsent.push_back(reader->next());
        }
        CHECK(bench.queued_bytes() / 100'000 == 1);
        CHECK(balance.of(Use::response) == unsent.front()->capacity());
        unsent.clear();
        for (const auto& reader : readers) {
            CHECK(take(*reader) == Indexes{3});
        }
        CHECK(balance.transient() == 0);
        bench.publish({"a"}, 100'000);
    }
    CHECK(balance.total() == 0);
}

TEST_CASE("stream queues: a slow reader doesn't hold all messages that were made for a fast one") {
    StreamBench bench;
    const auto slow = bench.subscribe(Kind::events, "a");
    const auto fast = bench.subscribe_many(2, Kind::events, "a");
    bench.publish(std::vector<std::string>(1000, "a"), 4000);
    const std::size_t events_bytes = bench.queued_bytes();
    for (int i = 0; i < 1000; ++i) {
        const SharedMessage message = fast[0]->next();
        REQUIRE(message.get() == fast[1]->next().get());
    }
    CHECK(bench.queued_bytes() > events_bytes);
    CHECK(bench.queued_bytes() <= events_bytes + MessageCache::bytes_max);
    CHECK(take(*slow).size() == 1000);
    CHECK(bench.pool.balance().transient() == 0);
}

TEST_CASE("stream queues: slow readers keep only their cursors, and miss nothing") {
    StreamBench bench({.events_bytes_max = 100'000});
    const auto slow = bench.subscribe_many(20, Kind::events, "a");
    const auto quick = bench.subscribe(Kind::events, "a");
    Indexes all;
    for (int i = 0; i < 30; ++i) {
        bench.publish({"a"}, 10'000);
        all.push_back(bench.index);
        CHECK(bench.queued_bytes() <= 100'000);
        CHECK(take(*quick) == Indexes{bench.index});
    }
    CHECK(bench.node.opens.size() == 21);
    CHECK(bench.statistics.overflowed.value() == slow.size());
    for (const auto& reader : slow) {
        CHECK(take(*reader) == all);
    }
}

TEST_CASE("stream queues: a slow reader gets a gap if the history is too short") {
    StreamBench bench({.events_bytes_max = 100'000});
    const auto slow = bench.subscribe(Kind::events, "a");
    bench.publish(std::vector<std::string>(20, "a"), 10'000);
    bench.oldest = {10};
    bench.present = {{"a", value_of("x", 21)}};
    CHECK(take(*slow) == Indexes{0, 21});
    CHECK(bench.statistics.gaps.value() == 1);
    bench.publish({"a"});
    CHECK(take(*slow) == Indexes{22});
}

TEST_CASE(
    "stream queues: the user who keeps the most loses events first, however they are spread") {
    StreamBench bench({.events_bytes_max = 100'000});
    const auto subscribe = [&](const std::string& name, UserId user) {
        auto subscription = bench.subscribe_unread(stream_request(Kind::events, name), user);
        take(*subscription);
        return subscription;
    };
    const auto light = subscribe("light", 1);
    bench.publish({"light", "light"}, 10'000);
    std::vector<std::shared_ptr<Subscription>> heavy;
    for (int i = 0; i < 50; ++i) {
        heavy.push_back(subscribe(std::to_string(i), 2));
        bench.publish({std::to_string(i)}, 5'000);
        CHECK(bench.queued_bytes() <= 100'000);
    }
    bench.oldest = {bench.index};
    CHECK(take(*light) == Indexes{2, 3});
}

TEST_CASE("stream queues: the events of a large deletion stay, because the data has shrunk") {
    StreamBench bench({.events_bytes_max = 100'000});
    const auto reader = bench.subscribe(Kind::events, "a");
    bench.node.node_view.freed_bytes = 300'000;
    bench.publish(std::vector<std::string>(30, "a"), 10'000);
    bench.oldest = {bench.index};
    CHECK(take(*reader).size() == 30);
}

TEST_CASE("stream queues: current values that nobody takes make way, and come again later") {
    StreamBench bench({.events_bytes_max = 100'000});
    bench.present = {{"a", value_of(std::string(40'000, 'x'), 1)}};
    std::vector<std::shared_ptr<Subscription>> watches(6);
    for (auto& watch : watches) {
        watch = bench.subscribe_unread(stream_request(Kind::watch, "a"));
    }
    bench.tick();
    CHECK(watches.back()->state() == Subscription::State::opening);
    for (int i = 0; i < 4; ++i) {
        CHECK(bench.queued_bytes() <= 100'000);
        bench.tick(Pressure::patience);
    }
    CHECK(watches.back()->state() == Subscription::State::open);
    std::vector<std::size_t> counts(watches.size());
    for (std::size_t turn = 0; turn < 3 * watches.size(); ++turn) {
        counts[turn % watches.size()] += take(*watches[turn % watches.size()]).size();
        bench.tick();
    }
    CHECK(counts == std::vector<std::size_t>(watches.size(), 1));
}

TEST_CASE("stream queues: a new stream fails if it finds no room in time, and an open one waits") {
    StreamBench bench({.events_bytes_max = 100'000});
    const auto open = bench.subscribe(Kind::events, "a");
    bench.publish({"a"});
    bench.node.lose_history();
    Charge all(Use::events, bench.pool.account_of(0));
    all.set(100'000);
    CHECK(take(*open).empty());
    const auto opening = bench.subscribe(Kind::watch, "a");
    bench.tick();
    bench.tick(std::chrono::seconds(5));
    CHECK(opening->failure() == Failure::overloaded);
    all.set(0);
    CHECK(take(*open) == Indexes{2});
}

TEST_CASE("stream queues: a large message is made only when there is room for it") {
    StreamBench bench({.buffered_bytes_max = 100'000});
    const auto reader = bench.subscribe(Kind::events, "a");
    bench.publish({"a", "a"}, 100'000);
    SharedMessage unsent = reader->next();
    REQUIRE(unsent);
    int calls = 0;
    reader->on_ready = [&calls] { ++calls; };
    CHECK_FALSE(reader->next());
    unsent.reset();
    bench.tick();
    CHECK(calls == 1);
    CHECK(take(*reader) == Indexes{3});
    CHECK(bench.pool.balance().transient() == 0);
}

TEST_CASE("stream queues: who catches up keeps one part at a time") {
    StreamBench bench({}, {.part_bytes_max = 10'000});
    bench.index = 5000;
    bench.present = many_present(2000);
    for (fsm::Index index = 11; index <= 2000; ++index) {
        bench.replay.push_back(created_event("p", index, "x"));
    }
    const auto take_slowly = [&](const StreamRequest& request) {
        const auto stream = bench.subscribe_unread(request);
        std::size_t taken = 0;
        while (stream->next()) {
            ++taken;
            CHECK(bench.queued_bytes() < 100'000);
        }
        CHECK(bench.queued_bytes() == 0);
        CHECK(stream->cursor() == fsm::Cursor{bench.index});
        return taken;
    };
    CHECK(take_slowly(stream_request(Kind::watch, "p", true)) == 2001);
    CHECK(take_slowly(stream_request(Kind::events, "p", true, fsm::Cursor{5000})) == 1);
    bench.oldest = {10};
    CHECK(take_slowly(stream_request(Kind::events, "p", true, fsm::Cursor{3})) == 2003);
    const auto replay =
        bench.subscribe_unread(stream_request(Kind::events, "p", true, fsm::Cursor{10}));
    CHECK(bench.queued_bytes() > 10'000);
    CHECK(take(*replay).size() == 1991);
}

}  // namespace cairn::server
