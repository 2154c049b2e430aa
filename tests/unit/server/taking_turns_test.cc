// How stores and TLS handshakes share a gateway thread.
#include <algorithm>
#include <deque>
#include <vector>

#include <doctest/doctest.h>

#include "server/connections/handshake_queue.h"
#include "server/node/store_contention.h"
#include "server/service/store_windows.h"
#include "tests/unit/server/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

struct WindowRig {
    static constexpr std::size_t slots = StoreWindows::slots_max;

    void submit(std::size_t count, fsm::StoreId store, User user = 0, bool is_contended = true) {
        while (count-- > 0) {
            const auto get = make_asked(Get{});
            get->store = store;
            get->user = user;
            windows.submit(get, is_contended);
        }
    }

    FakeClock clock;
    std::vector<AskedPointer<Get>> started;
    StoreWindows windows{clock, [this](const AnyRequest& request) {
                             started.push_back(std::get<AskedPointer<Get>>(request));
                         }};
};

TEST_CASE_FIXTURE(WindowRig, "turns: a flood holds up no other store, user or long poll") {
    submit(500, 1);
    CHECK(started.size() == slots);
    submit(1, 2);
    CHECK(started.back()->store == 2);
    const auto poll = make_asked(Get{.wait_ms = 1000});
    poll->store = 1;
    windows.submit(poll, true);
    CHECK(started.back() == poll);
    submit(1, 1, 9);
    windows.finish(*started[0]);
    windows.finish(*started[1]);
    CHECK(started.size() == slots + 4);
    CHECK(started.back()->user == 9);
}

TEST_CASE_FIXTURE(WindowRig, "turns: slow requests lose their slots, and waiting counts as time") {
    submit(500, 1);
    windows.tick(true);
    CHECK(started.size() == slots);
    clock.pass(ns_per_s);
    windows.tick(true);
    windows.finish(*started[0]);
    CHECK(started.size() == 2 * slots);
    CHECK(started.back()->timeout_ms == started.front()->timeout_ms - 1000);
}

TEST_CASE_FIXTURE(WindowRig, "turns: a store that is alone has no window") {
    submit(500, 1);
    submit(1, 1, 0, false);
    CHECK(started.size() == slots);  // it doesn't overtake
    windows.tick(false);
    submit(500, 1, 0, false);
    CHECK(started.size() == 1001);
    CHECK_FALSE(windows.has_waiting());

    StoreContention contention;
    contention.record(1, 0);
    CHECK_FALSE(contention.has_several_active(0));
    contention.record(2, 10);
    contention.record(1, 20);
    contention.record(1, 30);
    CHECK(contention.has_several_active(StoreContention::active_ns + 9));
    CHECK_FALSE(contention.has_several_active(StoreContention::active_ns + 10));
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
