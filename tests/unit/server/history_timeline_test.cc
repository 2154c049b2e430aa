#include <doctest/doctest.h>

#include "server/history/timeline.h"

namespace {

using cairn::history::StampedTime;
using cairn::history::Timeline;
using Step = cairn::server::v1::ClockStep;

constexpr std::int64_t minute_ns = 60'000'000'000;
constexpr std::int64_t created_ns = 1'800'000'000'000'000'000;

// All times are minutes since the store was created. The step with the number N has the index N.
class Clocks {
 public:
    Clocks() { add(0, Step::OUTAGE); }

    Clocks& run(std::int64_t minutes) {
        now_ns_ += minutes * minute_ns;
        return *this;
    }
    Clocks& step(Step::Cause cause, std::int64_t minutes) {
        const std::int64_t before_ns = now_ns_;
        run(minutes).add(before_ns, cause);
        return *this;
    }

    StampedTime ago(std::int64_t minutes, Timeline::Trust trust = {}) const {
        return timeline_.find(now_ns_ - minutes * minute_ns, {}, true, trust)
            .value_or(StampedTime());
    }
    StampedTime at(std::int64_t minute) const {
        return timeline_.find(created_ns + minute * minute_ns, {}).value_or(StampedTime());
    }

 private:
    void add(std::int64_t before_ns, Step::Cause cause) {
        Step step;
        step.set_index(++steps_);
        step.set_before_ns(before_ns);
        step.set_after_ns(now_ns_);
        step.set_cause(cause);
        timeline_.add(step);
    }

    Timeline timeline_;
    std::int64_t now_ns_ = created_ns;
    std::uint64_t steps_ = 0;
};

bool is_at(const StampedTime& time, std::uint64_t step, std::int64_t minute) {
    return time.first == step && time.stamp_ns == created_ns + minute * minute_ns;
}

TEST_CASE(
    "timeline: a boot clock that is behind is corrected, also by a restart or an old release") {
    for (const auto& [boot, correction] : {std::pair(Step::OUTAGE, Step::CHANGE),
                                           {Step::OUTAGE, Step::OUTAGE},
                                           {Step::UNKNOWN, Step::UNKNOWN}}) {
        Clocks clocks;
        clocks.run(600).step(boot, -240).run(2);
        CHECK(!clocks.ago(1).is_in_doubt);
        CHECK(clocks.ago(150).is_in_doubt);
        clocks.step(correction, 300);
        CHECK(is_at(clocks.ago(150), 1, 512));
        CHECK(!clocks.ago(150).is_in_doubt);
        CHECK(is_at(clocks.at(661), 2, 361));
    }
}

TEST_CASE("timeline: a wrong boot clock doesn't undo earlier outages of the same length") {
    Clocks clocks;
    clocks.run(1).step(Step::OUTAGE, 120).run(2).step(Step::OUTAGE, 120).run(1);
    clocks.step(Step::OUTAGE, -240).run(1).step(Step::CHANGE, 300);
    CHECK(is_at(clocks.at(122), 2, 122));
    CHECK(is_at(clocks.ago(183), 2, 122));
}

TEST_CASE("timeline: a jump of a running clock adds nothing to a duration") {
    for (const std::int64_t jump : {-5000, 5000}) {
        Clocks clocks;
        clocks.run(100).step(Step::OUTAGE, 60).run(100).step(Step::CHANGE, jump).run(10);
        CHECK(is_at(clocks.ago(30), 2, 240));
        CHECK(!clocks.ago(30).is_in_doubt);
        CHECK(is_at(clocks.at(240), 2, 240));
        CHECK(is_at(clocks.ago(200, Timeline::Trust::first), 1, 70));
        // A jump forward may also be the late correction of a boot clock.
        CHECK(is_at(clocks.ago(jump < 0 ? 200 : 5200), 1, 70));
    }
}

TEST_CASE("timeline: a restart corrects a clock that was behind for hours, or had jumped ahead") {
    Clocks behind;
    behind.run(600).step(Step::OUTAGE, -240).run(90).step(Step::OUTAGE, 300);
    CHECK(is_at(behind.ago(200), 1, 550));
    Clocks ahead;
    ahead.run(600).step(Step::CHANGE, 300).run(10).step(Step::OUTAGE, -240).run(20);
    CHECK(is_at(ahead.ago(200), 1, 490));
}

TEST_CASE("timeline: an outage after a clock was set back has a doubtful length") {
    Clocks clocks;
    clocks.run(600).step(Step::CHANGE, -300).run(10).step(Step::OUTAGE, 360).run(10);
    CHECK(clocks.ago(270).is_in_doubt);
}

}  // namespace
