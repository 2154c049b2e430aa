#include "server/program/tick_schedule.h"

#include <chrono>
#include <random>

#include <doctest/doctest.h>

#include "raft/core/read_lease.h"

namespace cairn::server {

using std::chrono::milliseconds;

TEST_CASE("tick schedule: postponed ticks run together, or earlier if input comes") {
    TickSchedule ticks(milliseconds(10));
    const TickSchedule::TimePoint start{std::chrono::hours(1)};
    REQUIRE(ticks.take_due(start) == 1);
    ticks.postpone(4);
    CHECK(ticks.wake_at() == start + milliseconds(50));
    CHECK(ticks.take_due(start + milliseconds(9)) == 0);
    CHECK(ticks.take_due(start + milliseconds(25)) == 2);
    CHECK(ticks.wake_at() == start + milliseconds(50));
    CHECK(ticks.take_due(start + milliseconds(51)) == 3);
    CHECK(ticks.wake_at() == start + milliseconds(60));

    ticks.postpone(4);
    CHECK(ticks.take_due(start + milliseconds(1000)) == 5);  // the missed ones are skipped
    CHECK(ticks.wake_at() == start + milliseconds(1010));
}

TEST_CASE("tick schedule: the ticks after some input last as long as a promise not to vote") {
    constexpr int promised_ticks = 30;
    std::mt19937 random(1);
    TickSchedule ticks(milliseconds(10));
    TickSchedule::TimePoint now{std::chrono::hours(1)};
    const auto delay = [&] { return milliseconds(random() % 8 == 0 ? random() % 80 : 0); };
    for (int round = 0; round < 2000; ++round) {
        now += milliseconds(random() % 60);
        if (ticks.postponed() > 0) {
            ticks.take_due(now);
        }
        const TickSchedule::TimePoint input_at = now;
        for (int left = promised_ticks; left > 0;) {
            now = std::max(now, ticks.wake_at()) + delay();
            left -= ticks.take_due(now);
            ticks.postpone(static_cast<int>(random() % 5));
        }
        REQUIRE((now - input_at).count() >= raft::duration_of_ticks_ns(promised_ticks, 10'000'000));
    }
}

}  // namespace cairn::server
