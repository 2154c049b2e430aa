// How streams catch up: with missed events and current values, in parts.
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/state_machine.h"
#include "server/store/read/stream_part.h"
#include "tests/unit/server/support/hub_bench.h"

namespace cairn::server {
namespace {

// A client that keeps a copy of all values. Each entry has one event.
struct MirroringClient {
    void take(std::size_t count) {
        for (SharedMessage text; count > 0 && (text = stream->next()); --count) {
            const json message = json::parse(*text);
            const std::string type = message.at("type");
            const fsm::Index index = stream->cursor()->index;
            if (type == "created" || type == "updated" || type == "deleted") {
                REQUIRE(index == last_index + 1);
            }
            last_index = index;
            if (type == "gap") {
                values.clear();
            } else if (type == "deleted" || (type == "value" && message.at("value").is_null())) {
                values.erase(message.at("name").get<std::string>());
            } else if (message.contains("name")) {
                values[message.at("name").get<std::string>()] =
                    message.at("value").get<std::string>();
            }
        }
    }

    std::shared_ptr<Subscription> stream;
    std::map<std::string, std::string> values = {};
    fsm::Index last_index = 0;
};

// Returns how often a client fell back to the history.
std::uint64_t mirror_at_random(std::uint64_t seed) {
    CAPTURE(seed);
    std::mt19937_64 random(seed);
    Bench bench({.part_items_max = 1 + random() % 6, .part_bytes_max = random() % 1000},
                {.events_bytes_max = 1000 + random() % 5000});
    fsm::StateMachine machine;
    machine.limit_history({.events_max = 2 + random() % 30});
    std::map<std::string, std::string> values;
    std::vector<MirroringClient> clients;
    std::chrono::steady_clock::time_point now;
    std::size_t answered = 0;
    const auto answer = [&] {
        bench.charges.serve(now);
        if (answered < bench.backend.opens.size()) {
            const std::shared_ptr<StreamOpen> open = bench.backend.opens[answered++];
            fill_stream_part(machine, 0, false, *open);
            deliver(*open);
        }
    };
    for (int step = 0; step < 400; ++step) {
        const std::uint64_t action = random() % 20;
        if (clients.size() < 2 || (action == 0 && clients.size() < 5)) {
            const Kind kind = clients.empty() ? Kind::events : Kind::watch;
            const auto cursor = clients.empty() ? std::optional(fsm::Cursor{0}) : std::nullopt;
            clients.push_back({bench.subscribe(kind, "", true, cursor)});
        } else if (action < 6) {
            const std::string name = std::to_string(random() % 12);
            std::string command;
            if (action < 3 && values.erase(name) > 0) {
                fsm::encode_delete(name, 0, command);
            } else {
                fsm::encode_set(name, values[name] = std::to_string(step), std::nullopt, false,
                                command);
            }
            std::vector<fsm::Event> events;
            machine.apply(machine.applied_index() + 1, 1, command, events);
            bench.backend.publish(std::move(events), machine.applied_index());
        } else if (action < 7) {
            bench.hub.tick(now += std::chrono::milliseconds(100));
        } else if (action < 12) {
            answer();
        } else {
            clients[random() % clients.size()].take(1 + action % 4);
        }
    }
    for (int turn = 0; turn < 400; ++turn) {
        answer();
        for (MirroringClient& client : clients) {
            client.take(SIZE_MAX);
        }
    }
    for (const MirroringClient& client : clients) {
        CHECK(client.values == values);
    }
    CHECK(bench.pool.balance().transient() == 0);
    return bench.statistics.overflowed.value();
}

}  // namespace

TEST_CASE("stream hub: a client ends with the node's values, whenever its events are dropped") {
    std::uint64_t drops = 0;
    for (std::uint64_t seed = 1; seed <= 30; ++seed) {
        drops += mirror_at_random(seed);
    }
    CHECK(drops > 30);
}

TEST_CASE("stream hub: a part that found no room is asked for again, with room for all of it") {
    constexpr std::size_t part_bytes = 2'000'000;
    Bench bench;
    const auto events = bench.subscribe(Kind::events, "a", false, fsm::Cursor{3});
    const std::shared_ptr<StreamOpen> first = bench.backend.opens.back();
    first->applied_index = 20;
    first->replay = {updated("a", 4)};
    first->replayed_to = fsm::Cursor{4};
    first->disk_bytes = part_bytes;
    CHECK(first->copied_bytes() + bench.pool.balance().of(Use::events) == part_bytes);
    first->clear_answer();
    first->is_dropped = true;
    deliver(*first);
    CHECK(cursors(take_all(*events)) == Strings{"3"});

    REQUIRE(bench.backend.opens.size() == 2);
    const std::shared_ptr<StreamOpen> second = bench.backend.opens.back();
    CHECK(second->after.value().index == 3);
    CHECK(bench.pool.balance().of(Use::events) == part_bytes);
    second->disk_bytes = part_bytes;
    CHECK(second->copied_bytes() == 0);
    bench.open(20, {}, {updated("a", 4)});
    CHECK(cursors(take_all(*events)) == Strings{"4"});
    CHECK(bench.pool.balance().transient() == 0);
}

TEST_CASE("stream hub: missed events come in parts, each when the one before was taken") {
    StreamLimits limits;
    limits.part_items_max = 2;
    Bench bench(limits);
    const auto events = bench.subscribe(Kind::events, "a", false, fsm::Cursor{3});
    CHECK(bench.backend.opens.back()->items_max == 2);
    bench.open(20, {}, {updated("a", 4), updated("a", 5)});
    bench.backend.publish({updated("a", 21)}, 21);
    CHECK(bench.backend.opens.size() == 1);
    CHECK(cursors(take_all(*events)) == Strings{"3", "4", "5"});
    REQUIRE(bench.backend.opens.size() == 2);
    CHECK(bench.backend.opens.back()->after.value().index == 5);
    int calls = 0;
    events->on_ready = [&calls] { ++calls; };
    bench.open(21, {}, {updated("a", 21)});
    CHECK(calls == 1);
    bench.backend.publish({updated("a", 22)}, 22);
    CHECK(cursors(take_all(*events)) == Strings{"21", "22"});
    CHECK(bench.backend.opens.size() == 2);
}

TEST_CASE("stream hub: the values of a prefix come in parts, and are of one index at the end") {
    StreamLimits limits;
    limits.part_items_max = 2;
    Bench bench(limits);
    const auto watch = bench.subscribe(Kind::watch, "", true);
    CHECK(bench.backend.opens.back()->listed == "");
    const auto answer = [&](fsm::Index applied, std::vector<fsm::ListItem> present, bool more,
                            std::vector<fsm::Event> replay = {}) {
        bench.backend.opens.back()->present.next = more ? present.back().name : "";
        bench.open(applied, std::move(present), std::move(replay));
        std::vector<std::string> texts;
        for (const json& message : take_all(*watch)) {
            texts.push_back(message.value("name", "") + message.value("index", json()).dump() +
                            "@" + std::string(message.at("cursor")));
        }
        return texts;
    };
    CHECK(answer(9, {{"a", value_of("x", 9)}, {"b", value_of("y", 4)}}, true) ==
          Strings{"a9@0", "b4@0"});
    CHECK(bench.backend.opens.back()->listed == "b");
    CHECK(bench.backend.opens.back()->after.value().index == 9);
    bench.backend.publish({updated("a", 10), updated("c", 11)}, 11);
    CHECK_FALSE(watch->next());
    // As many changes as fit: values come when there are no more.
    CHECK(answer(14, {}, false, {updated("a", 10), updated("c", 11)}) == Strings{"a10@0"});
    CHECK(bench.backend.opens.back()->listed == "b");
    CHECK(bench.backend.opens.back()->after.value().index == 11);
    CHECK(answer(14, {{"c", value_of("z", 11)}}, false, {deleted("b", 13)}) ==
          Strings{"b13@0", "c11@0", "null@14"});
    bench.backend.publish({updated("d", 15)}, 15);
    CHECK(take_one(*watch).at("cursor") == "15");
    CHECK(bench.backend.opens.size() == 3);
}

TEST_CASE("stream hub: a watch that hadn't got all values starts over") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "", true, fsm::Cursor{0});
    CHECK_FALSE(bench.backend.opens.back()->after);
    CHECK(bench.backend.opens.back()->listed == "");
    bench.open(9, {{"a", value_of("x", 9)}});
    const std::vector<json> messages = take_all(*watch);
    CHECK(messages.front().at("type") == "gap");
    CHECK(cursors(messages) == Strings{"0", "0", "9"});
    // A name has no parts, and all events may still be there.
    for (const auto& [kind, prefix] :
         {std::pair(Kind::watch, false), std::pair(Kind::events, true)}) {
        bench.subscribe(kind, "a", prefix, fsm::Cursor{0});
        CHECK(bench.backend.opens.back()->after.value().index == 0);
        CHECK_FALSE(bench.backend.opens.back()->listed);
    }
}

TEST_CASE("stream hub: history that is lost between two parts is a gap") {
    StreamLimits limits;
    limits.part_items_max = 1;
    Bench bench(limits);
    for (const Kind kind : {Kind::watch, Kind::events}) {
        const auto stream = bench.subscribe(kind, "", true, fsm::Cursor{3});
        bench.open(9, {}, {updated("a", 4)});
        take_all(*stream);
        auto batch = std::make_shared<EventBatch>();
        batch->history_lost = true;
        bench.hub.on_events(batch);
        CHECK(stream->state() == Subscription::State::open);
        bench.backend.opens.back()->present.next = "a";
        bench.open(20, {{"a", value_of("x", 9)}}, {}, true);
        CHECK(cursors(take_all(*stream)) == Strings{"0", "0"});
        CHECK(bench.backend.opens.back()->listed == "a");
        bench.open(21, {{"b", value_of("x", 9)}});
        CHECK(cursors(take_all(*stream)) == Strings{"0", "21"});
        bench.backend.publish({updated("a", 22)}, 22);
        CHECK(take_one(*stream).at("type") == (kind == Kind::watch ? "value" : "updated"));
    }
}

TEST_CASE("stream hub: a part without values isn't the last if it names the next") {
    Bench bench;
    const auto watch = bench.subscribe(Kind::watch, "", true);
    bench.backend.opens.back()->present.next = "expired";
    bench.open(20, {});
    CHECK(take_all(*watch).empty());
    CHECK(bench.backend.opens.back()->listed == "expired");
    bench.open(21, {{"live", value_of("x", 9)}});
    CHECK(cursors(take_all(*watch)) == Strings{"0", "21"});
}

}  // namespace cairn::server
