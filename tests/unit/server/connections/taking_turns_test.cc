// How stores and TLS handshakes share a gateway thread.
#include <algorithm>
#include <deque>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "server/connections/handshake_queue.h"
#include "server/node/resources/neighbor_rate.h"
#include "server/service/store_windows.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

// 1,000 clients of a node that serves 20 requests in each millisecond, behind a network.
struct WindowRig {
    void submit(std::size_t count, fsm::StoreId store = 1, UserId user = 0) {
        while (count-- > 0) {
            const auto get = make_asked(Get{});
            get->store = store;
            get->user = user;
            windows.submit(get);
        }
    }
    // Returns the responses per second.
    int flood(float neighbors_per_s, std::int64_t network_ns) {
        submit(1000);
        int responses = 0;
        for (int step = 0; step < 9000; ++step) {
            clock.pass(ms);
            for (int i = 0; i < 20 && clock.steady - started.front()->started_ns >= network_ns;
                 ++i, ++responses) {
                started.front()->neighbors_per_s = neighbors_per_s;
                latency_ns = clock.steady - started.front()->started_ns;
                windows.finish(*started.front());
                started.pop_front();
                submit(1);
            }
            windows.tick();
        }
        return responses / 9;
    }

    FakeClock clock;
    std::int64_t latency_ns = 0;  // in the node, which a neighbor would have, too
    std::deque<AskedPointer<Get>> started;
    StoreWindows windows{clock, [this](const AnyRequest& request) {
                             started.push_back(std::get<AskedPointer<Get>>(request));
                         }};
};

TEST_CASE_FIXTURE(WindowRig, "turns: a light neighbor costs nothing") {
    CHECK(flood(2, 10 * ms) > 19'900);
    CHECK(started.size() == 1000);
}

TEST_CASE("turns: a busy neighbor finds a short queue, and the network's time isn't counted") {
    for (const std::int64_t network_ns : {1 * ms, 10 * ms}) {
        WindowRig rig;
        CHECK(rig.flood(200, network_ns) > 19'000);
        CHECK(rig.latency_ns <= 2 * network_ns + ms);
    }
}

TEST_CASE_FIXTURE(WindowRig, "turns: a flood holds up no other store, user or long poll") {
    flood(200, ms);
    submit(1, 2);
    CHECK(started.back()->store == 2);
    const auto poll = make_asked(Get{.wait_ms = 1000});
    windows.submit(poll);
    CHECK(started.back() == poll);
    submit(1, 1, 9);
    for (std::size_t i = 0; i < 4; ++i) {
        windows.finish(*started[i]);
    }
    CHECK(std::ranges::count(started, UserId{9}, &Request::user) == 1);
}

TEST_CASE_FIXTURE(WindowRig, "turns: stuck requests lose their slots, and waiting counts as time") {
    flood(200, ms);
    for (int step = 0; step < 50; ++step) {
        clock.pass(StoreWindows::interval_ns);
        windows.tick();
    }
    CHECK_FALSE(windows.has_waiting());
    CHECK(started.back()->timeout_ms < started.front()->timeout_ms - 200);
}

TEST_CASE("turns: only recent requests of other stores count as the neighbors'") {
    NeighborRate rate;
    for (std::int64_t now_ns = 0; now_ns < 5000 * ms; now_ns += 10 * ms) {
        rate.tick(now_ns);
        CHECK(rate.record(1) == 0);
    }
    CHECK(rate.record(2) == doctest::Approx(100).epsilon(0.05));
    rate.tick(10'000 * ms);
    CHECK(rate.record(2) < 0.1);
}

struct CountingSender final : Sender {
    void take_turn() override { ++turns; }
    int turns = 0;
};

TEST_CASE("turns: a sender doesn't wait behind the broadcast of another store") {
    SendTurns turns([] {});
    std::vector<CountingSender> senders(1000);
    for (CountingSender& sender : senders) {
        turns.line_up(sender, &sender == &senders.back() ? 2 : 1);
    }
    turns.run();
    turns.run();
    CHECK(senders.back().turns == 1);
}

// Notes its steps as the letters p, w and a.
struct PreparingSender final : Sender, PreparedWrite {
    PreparingSender(SendTurns& of_gateway, std::string& all_steps, std::size_t write_bytes)
        : turns(of_gateway), steps(all_steps), bytes(write_bytes) {
        turns.line_up(*this, 1);
    }
    void take_turn() override {
        steps += 'p';
        turns.add(*this, bytes);
    }
    bool prepares_writes() const override { return true; }
    void write(SendRing* /*ring*/) override { steps += 'w'; }
    void on_submitted() override {}
    void after_write() override { steps += 'a'; }

    SendTurns& turns;
    std::string& steps;
    std::size_t bytes;
};

TEST_CASE("turns: a turn prepares all its writes first, and has room for fewer large ones") {
    for (const auto& [bytes, count_max] : {std::pair(200U, SendTurns::small_writes_per_turn),
                                           std::pair(50'000U, SendTurns::sends_per_turn)}) {
        SendTurns turns([] {});
        std::string steps;
        std::deque<PreparingSender> senders;
        while (senders.size() < 1000) {
            senders.emplace_back(turns, steps, bytes);
        }
        // A turn also ends when its time is over, so only one of them has to be full.
        std::size_t count_most = 0;
        for (turns.run(); !steps.empty(); turns.run()) {
            const std::size_t count = steps.size() / 3;
            CHECK(steps ==
                  std::string(count, 'p') + std::string(count, 'w') + std::string(count, 'a'));
            count_most = std::max(count_most, count);
            steps.clear();
        }
        CHECK(count_most == count_max);
    }
}

TEST_CASE("turns: a prepared write doesn't wait for the work of another sender") {
    struct WorkingSender final : Sender {
        void take_turn() override { steps += 'x'; }
        std::string steps;
    } other;
    SendTurns turns([] {});
    PreparingSender sender(turns, other.steps, 200);
    turns.line_up(other, 1);
    turns.run();
    turns.run();
    CHECK(other.steps == "pwax");
}

// Ends with its second step.
struct TwoSteps final : HandshakeQueue::Handshake {
    TwoSteps(HandshakeQueue& owner, bool hello) : queue(owner), has_hello(hello) {
        queue.wait_for_turn(*this);
    }
    ~TwoSteps() override { queue.remove(*this); }
    void take_step() override {
        if (++steps == 1) {
            queue.wait_for_client(*this, has_hello);
        }
    }
    void give_way() override { is_closed = true; }

    HandshakeQueue& queue;
    bool has_hello;
    int steps = 0;
    bool is_closed = false;
};

TEST_CASE("turns: handshakes beyond the limit wait, and only stalled ones give way") {
    constexpr std::size_t limit = HandshakeQueue::begun_max;
    bool is_due = false;
    SendTurns turns([&is_due] { is_due = true; });
    FakeClock clock;
    HandshakeQueue queue(turns, clock);
    const auto run = [&] {
        for (queue.schedule(); std::exchange(is_due, false);) {
            turns.run();
        }
    };
    std::deque<TwoSteps> all;
    while (all.size() < limit + 3) {
        all.emplace_back(queue, all.size() != 5);
    }
    turns.run();
    CHECK(all[SendTurns::sends_per_turn].steps == 0);
    CHECK(queue.has_backlog());
    run();
    CHECK(all[5].is_closed);
    CHECK(all[limit + 1].steps == 0);
    queue.wait_for_turn(all[0]);
    run();
    CHECK(all[limit + 1].steps == 1);
    CHECK(all[limit + 2].steps == 0);
    clock.pass(HandshakeQueue::grace_ns);
    queue.record_authenticated(all[0]);
    run();
    CHECK_FALSE(all[1].is_closed);
    clock.pass(HandshakeQueue::grace_ns);
    run();
    CHECK(all[1].is_closed);
    CHECK(all[limit + 2].steps == 1);
    CHECK(std::ranges::count(all, true, &TwoSteps::is_closed) == 2);
}

}  // namespace
