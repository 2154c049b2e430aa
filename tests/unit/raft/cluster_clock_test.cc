#include "raft/core/cluster_clock.h"

#include <doctest/doctest.h>

namespace {

using cairn::raft::ClockReading;
using cairn::raft::ClusterClock;
using cairn::raft::LogPosition;

constexpr std::int64_t s = 1'000'000'000;
constexpr LogPosition last{9, 2, 100 * s};

// It has followed its leader for two seconds. Log time is the steady time plus 100 s.
ClusterClock following() {
    ClusterClock clock(last, 0);
    clock.observe(2, 100 * s, 0);
    clock.observe(2, 102 * s, 2 * s);
    return clock;
}

TEST_CASE("cluster clock: goes on from the last entry at the speed of the steady clock") {
    const ClusterClock clock(last, 50);
    CHECK(clock.now_ns(50) == 100 * s);
    CHECK(clock.now_ns(160) == 100 * s + 110);
    CHECK(clock.has_gap());
    CHECK(!following().has_gap());
}

// Whoever heard the last leader late leads with a clock that is behind. What it stamps then must
// not be measured by somebody's clock that is further.
TEST_CASE("cluster clock: goes back with a leader that is behind") {
    ClusterClock clock = following();
    clock.observe(3, 103 * s, 20 * s);
    CHECK(clock.best_reading(25 * s).now_ns == 108 * s);
    clock.catch_up(following().best_reading(25 * s), {10, 3, 103 * s}, 25 * s);
    CHECK(clock.now_ns(25 * s) == 108 * s);
}

// The steady clocks of two machines differ by some 100 ppm. What a follower believes must stay
// within what it gains between two messages: a new leader that were ahead by all that it gained
// over a day (9 s) would let deadlines pass early.
TEST_CASE("cluster clock: a follower whose clock runs fast doesn't run away from its leader") {
    constexpr std::int64_t heartbeat_ns = 50'000'000;
    constexpr std::int64_t gain_ns = heartbeat_ns / 10'000;  // 100 ppm
    ClusterClock follower({}, 0);
    for (std::int64_t beat = 1; beat <= 20'000; ++beat) {
        follower.observe(1, beat * heartbeat_ns, beat * (heartbeat_ns + gain_ns));
    }
    const std::int64_t steady_ns = 20'000 * (heartbeat_ns + gain_ns);
    CHECK(follower.now_ns(steady_ns) == 20'000 * heartbeat_ns);
    CHECK(follower.best_reading(steady_ns).now_ns == 20'000 * heartbeat_ns);
}

TEST_CASE("cluster clock: it takes two nodes to overrule a message that has waited") {
    ClusterClock clock = following();
    clock.observe(2, 103 * s, 23 * s);
    clock.observe(2, 104 * s, 23 * s);
    CHECK(clock.now_ns(23 * s) == 104 * s);
    SUBCASE("both were frozen") {
        clock.catch_up(clock.best_reading(23 * s), last, 23 * s);
        CHECK(clock.now_ns(23 * s) == 123 * s);
    }
    SUBCASE("the other node's clock is wrong") {
        clock.catch_up({2, 102 * s, 5000 * s}, last, 23 * s);
        CHECK(clock.now_ns(23 * s) == 123 * s);
    }
    SUBCASE("the leader goes on with that time, so the message hadn't waited") {
        clock.observe(2, 105 * s, 24 * s);
        clock.catch_up({2, 102 * s, 124 * s}, last, 24 * s);
        CHECK(clock.now_ns(24 * s) == 105 * s);
        CHECK(clock.best_reading(24 * s).now_ns == 105 * s);
    }
}

TEST_CASE("cluster clock: a restarted node catches up by no more than it was down") {
    ClusterClock clock(last, 0);
    clock.resume({2, 110 * s, 130 * s}, {20 * s}, last, 0);
    CHECK(clock.now_ns(0) == 130 * s);
    clock.catch_up({2, 110 * s, 140 * s, true}, last, 0);
    CHECK(clock.now_ns(0) == 140 * s);
    CHECK(clock.has_gap());
    clock.catch_up({2, 110 * s, 5000 * s}, last, 0);
    CHECK(clock.now_ns(0) == 150 * s);
    CHECK(!clock.has_gap());
}

TEST_CASE("cluster clock: what a node has gained before the last entry doesn't count") {
    ClusterClock clock(last, 0);
    clock.resume({2, 100 * s, 100 * s}, {20 * s, 19 * s}, last, 0);
    clock.catch_up({2, 0, 115 * s}, last, 0);
    CHECK(clock.now_ns(0) == 105 * s);
}

TEST_CASE("cluster clock: a pause of the leader doesn't count against a later entry") {
    constexpr LogPosition lock{10, 2, 103 * s};
    const ClockReading with_pause = following().best_reading(18 * s);
    SUBCASE("the follower neither offers nor takes the reading from before") {
        ClusterClock clock = following();
        clock.observe(2, lock.stamp_ns, 18 * s);
        clock.on_entry(lock.stamp_ns);
        CHECK(clock.best_reading(18 * s).now_ns == lock.stamp_ns);
        clock.catch_up(with_pause, lock, 18 * s);
        CHECK(clock.now_ns(18 * s) == lock.stamp_ns);
    }
    SUBCASE("a restarted node takes only the time in which it was surely down") {
        ClusterClock clock(lock, 0);
        clock.resume(with_pause, {3 * s, 2 * s}, lock, 0);
        CHECK(clock.now_ns(0) == lock.stamp_ns);
        clock.catch_up(with_pause, lock, 0);
        CHECK(clock.now_ns(0) == lock.stamp_ns + 2 * s);
    }
    SUBCASE("a node without a record takes nothing") {
        ClusterClock clock(lock, 0);
        clock.catch_up(with_pause, lock, 0);
        CHECK(clock.now_ns(0) == lock.stamp_ns);
    }
}

TEST_CASE("cluster clock: ignores readings of other terms, and impossible ones") {
    ClusterClock clock(last, 0);
    for (const ClockReading reading : {ClockReading{1, 200 * s, 200 * s},
                                       {3, 200 * s, 200 * s},
                                       {2, INT64_MIN, 200 * s},
                                       {2, 200 * s, INT64_MAX}}) {
        clock.resume(reading, {0}, last, 0);
        clock.catch_up(reading, last, 0);
        CHECK(clock.now_ns(0) == 100 * s);
    }
    clock.resume({1, 0, 0}, {0}, last, 0);
    clock.catch_up({2, 250 * s, 300 * s}, last, 0);
    CHECK(clock.now_ns(0) == 300 * s);
    CHECK(clock.best_reading(0).heard_ns == 100 * s);
}

}  // namespace
