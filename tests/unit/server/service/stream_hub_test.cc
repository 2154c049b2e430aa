#include "server/service/stream_hub.h"

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/server/support/hub_bench.h"

namespace cairn::server {

TEST_CASE("stream hub: a watch begins with the present value, then each new one") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "a");
    CHECK(watch->state() == Subscription::State::opening);
    CHECK_FALSE(watch->next());
    bench.open(7, {{"a", value_of("x", 5)}});
    CHECK(watch->state() == Subscription::State::open);
    json message = take_one(*watch);
    CHECK(message.at("type") == "value");
    CHECK(message.at("value") == "x");
    CHECK(message.at("index") == 5);
    CHECK(message.at("cursor") == "7");

    bench.backend.publish({updated("a", 8), created("b", 9)}, 9);
    message = take_one(*watch);
    CHECK(message.at("value") == "v8");
    CHECK(message.at("cursor") == "8");

    bench.backend.publish({deleted("a", 10)}, 10);
    message = take_one(*watch);
    CHECK(message.at("value").is_null());
    CHECK(message.at("index") == 10);
    CHECK(message.at("cursor") == "10");
}

TEST_CASE("stream hub: a watch of a value that is not set says so first") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "a");
    bench.open(7);
    const json message = take_one(*watch);
    CHECK(message.at("name") == "a");
    CHECK(message.at("value").is_null());
    CHECK(message.at("cursor") == "7");
}

TEST_CASE("stream hub: events are acknowledged, then told in order, each once") {
    Bench bench;
    const auto events = bench.subscribe(Kind::events, "a");
    bench.open(6, {{"a", value_of("x", 5)}});
    bench.backend.publish({updated("a", 7), deleted("a", 8), created("a", 9)}, 9);
    const std::vector<json> messages = take_all(*events);
    REQUIRE(messages.size() == 4);
    CHECK(messages[0].at("type") == "subscribed");
    CHECK(messages[1].at("type") == "updated");
    CHECK(messages[2].at("type") == "deleted");
    CHECK(messages[3].at("type") == "created");
    CHECK(cursors(messages) == Strings{"6", "7", "8", "9"});
}

TEST_CASE("stream hub: an event is rendered once for all who want it") {
    Bench bench;
    const auto first = bench.subscribe(Kind::events, "a/b");
    bench.open(1);
    const auto second = bench.subscribe(Kind::events, "a/", true);
    bench.open(1);
    const auto third = bench.subscribe(Kind::events, "", true);
    bench.open(1);
    const auto other = bench.subscribe(Kind::events, "a/bc", true);
    bench.open(1);
    for (const auto& each : {first, second, third, other}) {
        take_all(*each);
    }
    bench.backend.publish({created("a/b", 2)}, 2);
    const SharedMessage text = first->next();
    REQUIRE(text);
    CHECK(second->next() == text);
    CHECK(third->next() == text);
    CHECK_FALSE(other->next());
}

TEST_CASE("stream hub: overlapping prefixes each get their own `more`") {
    Bench bench;
    const auto outer = bench.subscribe(Kind::events, "app/", true);
    bench.open(1);
    const auto inner = bench.subscribe(Kind::events, "app/db/", true);
    bench.open(1);
    take_all(*outer);
    take_all(*inner);
    const auto batch = std::make_shared<EventBatch>();
    batch->applied_index = 2;
    batch->events = {created("app/db/host", 2), created("app/name", 2)};
    batch->events[0].last_of_index = false;
    batch->events[1].at_position = 1;
    bench.hub.on_events(batch);
    CHECK(take_all(*outer).at(0).value("more", false));
    CHECK(!take_one(*inner).contains("more"));
}

TEST_CASE("stream hub: several events of one entry have cursors of their own") {
    Bench bench;
    const auto events = bench.subscribe(Kind::events, "", true);
    bench.open(1);
    take_all(*events);
    fsm::Event first = deleted("a", 5);
    first.last_of_index = false;
    fsm::Event second = created("b", 5);
    second.at_position = 1;
    bench.backend.publish({first, second}, 5);
    CHECK(cursors(take_all(*events)) == Strings{"5.1", "5"});
}

TEST_CASE("stream hub: events resume after a cursor, without the present state") {
    Bench bench;
    const auto events = bench.subscribe(Kind::events, "a", false, fsm::Cursor{3, 1});
    CHECK(bench.backend.opens.back()->after.value().index == 3);
    CHECK(bench.backend.opens.back()->after.value().position == 1);
    bench.open(8, {{"a", value_of("x", 6)}}, {updated("a", 4), updated("a", 6)});
    bench.backend.publish({updated("a", 9)}, 9);
    const std::vector<json> messages = take_all(*events);
    CHECK(cursors(messages) == Strings{"3.1", "4", "6", "9"});
    CHECK(messages[0].at("type") == "subscribed");
}

TEST_CASE("stream hub: a watch resumes with the newest state of each name that changed") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "", true, fsm::Cursor{3});
    bench.open(
        9, {{"a", value_of("x", 2)}, {"b", value_of("v8", 8)}},
        {created("b", 4), updated("b", 5), created("c", 6), deleted("c", 7), updated("b", 8)});
    const std::vector<json> messages = take_all(*watch);
    REQUIRE(messages.size() == 2);
    CHECK(messages[0].at("name") == "c");
    CHECK(messages[0].at("value").is_null());
    CHECK(messages[1].at("name") == "b");
    CHECK(messages[1].at("value") == "v8");
    CHECK(cursors(messages) == Strings{"7", "8"});
}

TEST_CASE("stream hub: a watch with nothing to tell says that it stands, and how far it has come") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "a", false, fsm::Cursor{9});
    bench.open(12);
    json message = take_one(*watch);
    CHECK(message.at("type") == "progress");
    CHECK(message.at("cursor") == "12");
    const auto ahead = bench.subscribe(Kind::watch, "a", false, fsm::Cursor{90});
    bench.open(12);
    CHECK(take_one(*ahead).at("cursor") == "90");
    const auto prefix = bench.subscribe(Kind::watch, "p/", true);
    bench.open(12);
    message = take_one(*prefix);
    CHECK(message.at("type") == "synced");
    CHECK(message.at("cursor") == "12");
}

TEST_CASE("stream hub: a reader that falls behind while it catches up gets each event once") {
    Bench bench;
    const auto events = bench.subscribe(Kind::events, "a", false, fsm::Cursor{3});
    bench.open(5, {}, {updated("a", 4), updated("a", 5)});
    bench.backend.publish({updated("a", 7), updated("a", 8)}, 8);
    bench.backend.lose_history();
    CHECK(cursors(take_all(*events)) == Strings{"3", "4", "5"});
    CHECK(events->cursor() == fsm::Cursor{5});
    CHECK(bench.backend.opens.back()->after.value().index == 7);
    CHECK(bench.backend.opens.back()->after.value().position == 0);
    bench.open(8, {}, {updated("a", 7), updated("a", 8)});
    CHECK(cursors(take_all(*events)) == Strings{"7", "8"});
}

TEST_CASE("stream hub: after a gap come the present values, and only their end is a cursor") {
    for (const Kind kind : {Kind::watch, Kind::events}) {
        Bench bench;
        const auto stream = bench.subscribe(kind, "", true, fsm::Cursor{3});
        bench.open(90, {{"a", value_of("x", 80)}, {"b", value_of("y", 2)}}, {}, true);
        std::vector<json> messages = take_all(*stream);
        if (kind == Kind::events) {
            CHECK(messages.front().at("type") == "subscribed");
            CHECK(messages.front().at("cursor") == "3");
            messages.erase(messages.begin());
        }
        REQUIRE(messages.size() == 4);
        CHECK(messages[0].at("type") == "gap");
        CHECK(messages[1].at("type") == "value");
        CHECK(messages[2].at("type") == "value");
        CHECK(messages[3].at("type") == "synced");
        CHECK(cursors(messages) == Strings{"0", "0", "0", "90"});
    }
}

TEST_CASE("stream hub: after a gap a name that is not set is told, an empty prefix is not") {
    Bench bench;
    const auto exact = bench.subscribe(Kind::events, "a", false, fsm::Cursor{3});
    bench.open(90, {}, {}, true);
    const std::vector<json> messages = take_all(*exact);
    REQUIRE(messages.size() == 3);
    CHECK(messages[2].at("value").is_null());
    CHECK(cursors(messages) == Strings{"3", "0", "90"});
    const auto prefix = bench.subscribe(Kind::watch, "p/", true, fsm::Cursor{3});
    bench.open(90, {}, {}, true);
    CHECK(cursors(take_all(*prefix)) == Strings{"0", "90"});
}

TEST_CASE("stream hub: a cursor from the future waits for its place") {
    Bench bench;
    const auto events = bench.subscribe(Kind::events, "a", false, fsm::Cursor{10});
    bench.open(6, {}, {});
    CHECK(take_one(*events).at("cursor") == "10");
    bench.backend.publish({updated("a", 9), updated("a", 10)}, 10);
    CHECK_FALSE(events->next());
    bench.backend.publish({updated("a", 11)}, 11);
    CHECK(take_one(*events).at("cursor") == "11");
}

TEST_CASE("stream hub: a watch of a name keeps only the newest value") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "a");
    bench.open(1);
    take_all(*watch);
    for (fsm::Index index = 2; index < 10'000; ++index) {
        bench.backend.publish({updated("a", index)}, index);
    }
    CHECK(take_one(*watch).at("cursor") == "9999");
}

TEST_CASE("stream hub: a watch of a prefix keeps the newest value per name, cursors in order") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "", true);
    bench.open(1);
    take_all(*watch);
    bench.backend.publish({created("a", 2), created("b", 3), updated("a", 4), created("c", 5)}, 5);
    bench.backend.publish({updated("b", 6)}, 6);
    const std::vector<json> messages = take_all(*watch);
    CHECK(cursors(messages) == Strings{"4", "5", "6"});
    CHECK(messages[0].at("name") == "a");
    CHECK(messages[2].at("name") == "b");
    bench.backend.publish({updated("a", 7)}, 7);
    CHECK(take_one(*watch).at("cursor") == "7");
}

TEST_CASE("stream hub: events of a prefix are kept each, also those of one name") {
    Bench bench;
    const auto reader = bench.subscribe(Kind::events, "a", true);
    bench.open(3);
    take_all(*reader);
    bench.backend.publish({created("ab", 4)}, 4);
    bench.backend.publish({updated("ab", 5), created("ac", 6)}, 6);
    bench.backend.publish({deleted("ab", 7)}, 7);
    CHECK(cursors(take_all(*reader)) == Strings{"4", "5", "6", "7"});
}

TEST_CASE("stream hub: a name begins with itself, and not with a longer one") {
    Bench bench;
    const auto whole = bench.subscribe(Kind::events, "ab", true);
    bench.open(3);
    const auto longer = bench.subscribe(Kind::events, "abc", true);
    bench.open(3);
    take_all(*whole);
    take_all(*longer);
    bench.backend.publish({created("ab", 4), created("abc", 5), created("a", 6)}, 6);
    CHECK(cursors(take_all(*whole)) == Strings{"4", "5"});
    CHECK(cursors(take_all(*longer)) == Strings{"5"});
}

TEST_CASE("stream hub: a quiet stream says how far it has come") {
    using std::chrono::milliseconds;
    StreamLimits limits;
    limits.progress_interval_ms = 9000;
    Bench bench(limits);
    const auto watch = bench.subscribe(Kind::watch, "a");
    bench.open(1);
    const auto ahead = bench.subscribe(Kind::events, "a", false, fsm::Cursor{50});
    bench.open(1);
    const auto stuck = bench.subscribe(Kind::events, "a");
    bench.open(1);
    take_all(*watch);
    take_all(*ahead);
    std::chrono::steady_clock::time_point now{};
    bench.hub.tick(now);
    bench.backend.publish({created("b", 40)}, 42);
    bench.hub.tick(now + milliseconds(8749));
    CHECK_FALSE(watch->next());
    bench.hub.tick(now + milliseconds(8750));  // the next tick could be too late
    const json message = take_one(*watch);
    CHECK(message.at("type") == "progress");
    CHECK(message.at("cursor") == "42");
    CHECK(take_one(*ahead).at("cursor") == "50");
    // What waits to be sent says more than a progress message.
    CHECK(take_one(*stuck).at("type") == "subscribed");
    // A progress message counts as one.
    now += milliseconds(8750);
    bench.hub.tick(now + milliseconds(250));
    bench.hub.tick(now + milliseconds(8749));
    CHECK_FALSE(watch->next());
    bench.hub.tick(now + milliseconds(8750));
    CHECK(watch->next());
}

TEST_CASE("stream hub: only a watch that begins wants the present values") {
    Bench bench;
    const auto wants_present = [&](Kind kind, std::optional<fsm::Cursor> cursor) {
        bench.subscribe(kind, "a/", true, cursor);
        return bench.backend.opens.back()->listed.has_value();
    };
    CHECK(wants_present(Kind::watch, std::nullopt));
    CHECK_FALSE(wants_present(Kind::watch, fsm::Cursor{3}));
    CHECK_FALSE(wants_present(Kind::events, std::nullopt));
}

TEST_CASE("stream hub: a failed opening is told, and costs nothing later") {
    Bench bench;
    auto watch = bench.subscribe(Kind::watch, "a");
    int calls = 0;
    watch->on_ready = [&calls] { ++calls; };
    bench.backend.opens.back()->failure = Failure::draining;
    bench.open(1);
    CHECK(calls == 1);
    CHECK(watch->state() == Subscription::State::failed);
    CHECK(watch->failure() == Failure::draining);
    bench.backend.publish({created("a", 2)}, 2);
    CHECK_FALSE(watch->next());
    watch.reset();
    CHECK(bench.hub.size() == 0);
}

TEST_CASE("stream hub: the node learns that a subscription ended before it was open") {
    Bench bench;
    auto watch = bench.subscribe(Kind::watch, "a");
    CHECK_FALSE(bench.backend.opens.back()->is_cancelled);
    watch.reset();
    CHECK(bench.backend.opens.back()->is_cancelled);
}

TEST_CASE("stream hub: who unsubscribes hears nothing more, others do") {
    Bench bench;
    std::vector<std::shared_ptr<Subscription>> streams;
    for (int i = 0; i < 3; ++i) {
        streams.push_back(bench.subscribe(Kind::events, i == 2 ? "a" : "a/", i != 2));
        bench.open(1);
        take_all(*streams.back());
    }
    bench.subscribe(Kind::watch, "a");
    CHECK_FALSE(bench.backend.opens.back()->on_done);
    int calls = 0;
    streams[0]->on_ready = [&calls] { ++calls; };
    streams[0].reset();
    CHECK(bench.hub.size() == 2);
    bench.backend.publish({created("a/b", 2), created("a", 3)}, 3);
    CHECK(calls == 0);
    CHECK(take_one(*streams[1]).at("cursor") == "2");
    CHECK(take_one(*streams[2]).at("cursor") == "3");
    streams.clear();
    bench.backend.publish({created("a/b", 4), created("a", 5)}, 5);
    bench.hub.tick({});
    bench.backend.publish({created("a/b", 6), created("a", 7)}, 7);
    CHECK(bench.pool.balance().total() == 0);
    CHECK(bench.hub.size() == 0);
}

TEST_CASE("stream hub: what became of streams is counted") {
    Bench bench;
    const StreamStatistics& counted = bench.statistics;
    auto watch = bench.subscribe(Kind::watch, "a");
    CHECK(counted.open[0][0].value() == 0);  // not open yet
    bench.open(1);
    const auto all = bench.subscribe(Kind::watch, "", true);
    bench.open(1);
    auto slow = bench.subscribe(Kind::events, "a");
    bench.open(1);
    CHECK(counted.open[0][0].value() == 2);
    CHECK(counted.open[1][0].value() == 1);
    take_all(*watch);
    take_all(*slow);
    take_all(*all);  // that it has begun
    const std::uint64_t taken = counted.messages.value();
    CHECK(taken == 3);
    CHECK(counted.lag.figures().count() == 0);  // those are no events
    for (fsm::Index index = 2; index <= 4; ++index) {
        bench.backend.publish({updated("a", index)}, index);
    }
    take_all(*watch);
    take_all(*all);
    CHECK(counted.conflated.value() == 4);  // two of each watch
    CHECK(counted.messages.value() == taken + 2);
    CHECK(counted.lag.figures().count() == 2);
    CHECK(counted.lag.figures().sum_ns < 60'000'000'000U);
    const auto late = bench.subscribe(Kind::events, "a", false, fsm::Cursor{1});
    bench.open(9, {}, {}, true);
    CHECK(counted.gaps.value() == 1);
    slow.reset();
    watch.reset();
    CHECK(counted.open[0][0].value() == 1);
    CHECK(counted.open[1][0].value() == 1);
    // One that never opened was never counted.
    auto failed = bench.subscribe(Kind::watch, "a");
    bench.backend.opens.back()->failure = Failure::timeout;
    bench.backend.opens.back()->on_done();
    failed.reset();
    CHECK(counted.open[0][0].value() == 1);
}

TEST_CASE("stream hub: a user has only so many subscriptions, and leaves room for others") {
    Bench bench({}, {.bytes_max = 100'000});
    std::vector<std::shared_ptr<Subscription>> streams;
    while (auto stream = bench.subscribe(Kind::events, "a")) {
        streams.push_back(std::move(stream));
        REQUIRE(streams.size() < 100);
    }
    CHECK(streams.size() > 50);
    CHECK(bench.pool.account_of(0)->watches.load() == streams.size());
    CHECK(bench.hub.subscribe(stream_request(Kind::events, "a"), std::make_shared<Caller>(anyone()),
                              bench.pool.account_of(1)));
    streams.pop_back();
    CHECK(bench.subscribe(Kind::events, "a"));
}

TEST_CASE("stream hub: a hub that ends leaves nobody pointing at it") {
    PlayedNode backend;
    StreamStatistics statistics;
    Pool pool;
    std::unique_ptr<Subscription> watch;
    {
        ChargeQueue charges;
        StreamHub hub(backend, {}, pool, charges, statistics, system_clock(),
                      unowned<StoreView>(backend.view()));
        CHECK(backend.listener == &hub);
        watch = hub.subscribe(stream_request(Kind::watch, "a"), std::make_shared<Caller>(anyone()),
                              pool.account_of(0));
    }
    CHECK(backend.listener == nullptr);
    CHECK_FALSE(backend.opens.back()->on_done);
    watch.reset();
    CHECK(pool.balance().total() == 0);
}

}  // namespace cairn::server
