#include "server/service/topic.h"

#include <algorithm>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "tests/unit/server/support/stream_bench.h"

namespace cairn::server {
namespace {

using Kind = StreamKind;

}  // namespace

TEST_CASE("topic: readers that wait are told once, those that don't aren't") {
    StreamBench bench;
    const auto waiting = bench.subscribe(Kind::events, "a");
    int calls = 0;
    waiting->on_ready = [&calls] { ++calls; };
    bench.publish({"a", "a"});
    bench.publish({"a"});
    CHECK(calls == 1);
    waiting->next();
    bench.publish({"a"});
    CHECK(calls == 1);
    CHECK(take(*waiting) == Indexes{3, 4, 5});
    bench.publish({"b"});
    CHECK(calls == 1);
    bench.publish({"a"});
    CHECK(calls == 2);
}

TEST_CASE("topic: a new reader gets what comes after its place") {
    StreamBench bench;
    const auto first = bench.subscribe(Kind::events, "a");
    bench.publish({"a"});
    const auto late = bench.subscribe(Kind::events, "a");
    const auto ahead = bench.subscribe(Kind::events, "a", false, fsm::Cursor{3});
    CHECK_FALSE(late->next());
    bench.publish({"a", "a"});
    CHECK(take(*late) == Indexes{3, 4});
    CHECK(take(*ahead) == Indexes{4});
    CHECK(take(*first) == Indexes{2, 3, 4});
}

TEST_CASE("topic: keeps a message until the slowest reader has it") {
    StreamBench bench;
    const auto quick = bench.subscribe(Kind::events, "a");
    auto slow = bench.subscribe(Kind::events, "a");
    for (int i = 0; i < 5; ++i) {
        bench.publish({"a"}, 10'000);
        take(*quick);
        bench.tick();
    }
    CHECK(bench.queued_bytes() > 50'000);
    slow->next();
    slow->next();
    bench.tick();
    CHECK(bench.queued_bytes() > 30'000);
    CHECK(bench.queued_bytes() < 40'000);
    SUBCASE("takes the rest") {
        CHECK(take(*slow) == Indexes{4, 5, 6});
    }
    SUBCASE("disconnects") {
        slow.reset();
    }
    bench.tick();
    CHECK(bench.queued_bytes() == 0);
}

TEST_CASE("topic: a reader that stalls pays for the queue, wherever it stands among the others") {
    constexpr UserId user_count = 4;
    for (const Kind kind : {Kind::events, Kind::watch}) {
        for (UserId stalled = 1; stalled <= user_count; ++stalled) {
            StreamBench bench;
            std::vector<std::shared_ptr<Subscription>> readers;
            for (UserId user = 1; user <= user_count; ++user) {
                readers.push_back(
                    bench.subscribe_unread(stream_request(kind, "a", true, std::nullopt), user));
                take(*readers.back());
            }
            for (const char* const name : {"a1", "a1", "a2", "a1", "a3", "a2"}) {
                bench.publish({name}, 1000);
                for (UserId user = 1; user <= user_count; ++user) {
                    if (user != stalled) {
                        take(*readers[user - 1]);
                    }
                }
                REQUIRE(bench.queued_bytes() > 1000);
                REQUIRE(bench.pool.account_of(stalled)->balance.of(Use::events) ==
                        bench.queued_bytes());
            }
        }
    }
}

// Against a model: each stream is its own list of what it is to hear.
TEST_CASE("topic: in any interleaving each stream hears its events in order, each once") {
    struct Reader {
        std::shared_ptr<Subscription> subscription;
        std::string name;
        bool prefix = false;
        Indexes expected;
        Indexes heard;
    };
    const std::vector<std::string> names = {"a", "a/b", "c"};
    for (unsigned seed = 1; seed <= 8; ++seed) {
        CAPTURE(seed);
        std::mt19937 random(seed);
        const auto draw = [&](std::size_t below) { return random() % below; };
        StreamBench bench;
        std::vector<Reader> readers;
        for (int step = 0; step < 600; ++step) {
            const std::size_t action = draw(10);
            if (action < 4 && readers.size() < 300) {
                for (std::size_t count = draw(20); count > 0; --count) {
                    Reader reader;
                    reader.prefix = draw(2) == 0;
                    reader.name =
                        reader.prefix ? names[draw(2)].substr(0, draw(3)) : names[draw(3)];
                    const Kind kind = reader.prefix || draw(2) == 0 ? Kind::events : Kind::watch;
                    reader.subscription = bench.subscribe(kind, reader.name, reader.prefix);
                    readers.push_back(std::move(reader));
                }
            } else if (action < 5 && !readers.empty()) {
                const std::size_t gone = draw(readers.size());
                readers.erase(readers.begin() + static_cast<std::ptrdiff_t>(gone));
            } else if (action < 7) {
                const std::vector<std::string> written(1 + draw(4), names[draw(3)]);
                bench.publish(written);
                for (Reader& reader : readers) {
                    const bool hears = reader.prefix ? written[0].starts_with(reader.name)
                                                     : written[0] == reader.name;
                    for (fsm::Index i = bench.index - written.size(); hears && i < bench.index;) {
                        reader.expected.push_back(++i);
                    }
                }
            } else if (action < 9) {
                bench.tick();
            } else if (!readers.empty()) {
                Reader& reader = readers[draw(readers.size())];
                const Indexes taken = take(*reader.subscription);
                reader.heard.insert(reader.heard.end(), taken.begin(), taken.end());
            }
        }
        for (Reader& reader : readers) {
            const Indexes taken = take(*reader.subscription);
            reader.heard.insert(reader.heard.end(), taken.begin(), taken.end());
            CHECK(std::is_sorted(reader.heard.begin(), reader.heard.end()));
            if (reader.subscription->request().kind == Kind::watch) {
                // The newest of each moment, and the last one in the end.
                CHECK(std::includes(reader.expected.begin(), reader.expected.end(),
                                    reader.heard.begin(), reader.heard.end()));
                CHECK(reader.heard.empty() == reader.expected.empty());
                CHECK((reader.heard.empty() || reader.heard.back() == reader.expected.back()));
            } else {
                CHECK(reader.heard == reader.expected);
            }
        }
    }
}

TEST_CASE("topic: streams that have missed a batch go on from the history, beside new ones") {
    StreamBench bench;
    const auto readers = bench.subscribe_many(10, Kind::events, "a");
    bench.publish({"a"});
    CHECK(take(*readers[0]) == Indexes{2});
    bench.replay.push_back(created_event("a", ++bench.index, "missed"));
    bench.node.lose_history();
    const auto next = bench.subscribe(Kind::events, "a");
    bench.publish({"a"});
    for (const auto& reader : readers) {
        CHECK(take(*reader) == (reader == readers[0] ? Indexes{3, 4} : Indexes{2, 3, 4}));
    }
    CHECK(take(*next) == Indexes{4});
}

}  // namespace cairn::server
