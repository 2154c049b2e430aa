#include <array>
#include <utility>
#include <vector>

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
    StampedTime at(std::int64_t minute, Timeline::Trust trust = {}) const {
        return timeline_.find(created_ns + minute * minute_ns, {}, false, trust)
            .value_or(StampedTime());
    }
    std::int64_t stamp_of_step_ns(std::uint64_t step) const { return stamps_ns_.at(step - 1); }

 private:
    void add(std::int64_t before_ns, Step::Cause cause) {
        Step step;
        stamps_ns_.push_back(now_ns_);
        step.set_index(stamps_ns_.size());
        step.set_before_ns(before_ns);
        step.set_after_ns(now_ns_);
        step.set_cause(cause);
        timeline_.add(step);
    }

    Timeline timeline_;
    std::int64_t now_ns_ = created_ns;
    std::vector<std::int64_t> stamps_ns_;  // after each step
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
        const auto before_jump = jump < 0 ? Timeline::Trust::latest : Timeline::Trust::earliest;
        CHECK(is_at(clocks.ago(200, before_jump), 1, 70));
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

// The cluster runs for 100 minutes after each step. It is rebooted twice with a wrong clock, which
// is then set right, and at last its clock jumps.
void check_bounds(std::int64_t down, const std::array<std::int64_t, 2>& boot_errors,
                  std::int64_t jump) {
    Clocks clocks;
    std::vector<std::int64_t> true_begins{0};  // of each step
    for (const std::int64_t error : boot_errors) {
        clocks.run(100).step(Step::OUTAGE, down + error).run(100).step(Step::CHANGE, -error);
        true_begins.push_back(true_begins.back() + 100 + down);
        true_begins.push_back(true_begins.back() + 100);
    }
    clocks.run(100).step(Step::CHANGE, jump).run(100);
    true_begins.push_back(true_begins.back() + 100);
    const std::int64_t now = true_begins.back() + 100;
    for (std::uint64_t step = 1; step <= true_begins.size(); ++step) {
        const std::int64_t minute = true_begins[step - 1] + 50;
        const std::pair truth(step, clocks.stamp_of_step_ns(step) + 50 * minute_ns);
        const auto place = [](const StampedTime& time) {
            return std::pair(time.first, time.stamp_ns);
        };
        INFO("down ", down, ", errors ", boot_errors[0], " and ", boot_errors[1], ", jump ", jump,
             ", step ", step);
        CHECK(place(clocks.ago(now - minute, Timeline::Trust::earliest)) <= truth);
        CHECK(place(clocks.ago(now - minute, Timeline::Trust::latest)) >= truth);
        // A later time of day is in the future, or the present clock has shown it as well.
        if (step < true_begins.size() && minute < true_begins.back() + jump) {
            CHECK(place(clocks.at(minute, Timeline::Trust::earliest)) <= truth);
            CHECK(place(clocks.at(minute, Timeline::Trust::latest)) >= truth);
        }
    }
}

TEST_CASE("timeline: the true moment is between the earliest and the latest one") {
    for (const std::int64_t down : {1, 60, 4320}) {
        const std::array<std::int64_t, 5> errors{0, -300, -down, -down / 2, 300};
        for (const std::int64_t first : errors) {
            for (const std::int64_t second : errors) {
                for (const std::int64_t jump : {-6000, -1200, -120, 120, 1200, 6000}) {
                    check_bounds(down, {first, second}, jump);
                }
            }
        }
    }
}

TEST_CASE("timeline: a clock that booted behind may have been corrected by a later reboot") {
    for (const std::int64_t behind : {5, 240}) {
        Clocks clocks;
        clocks.run(600).step(Step::OUTAGE, -behind).run(600);
        clocks.step(Step::OUTAGE, 60 + behind).run(100);
        // Minute 1060 was 300 minutes ago, and the clock showed it as `stamp_ns`.
        const std::int64_t stamp_ns = clocks.stamp_of_step_ns(2) + 460 * minute_ns;
        for (const StampedTime& earliest : {clocks.ago(300, Timeline::Trust::earliest),
                                            clocks.at(1060, Timeline::Trust::earliest)}) {
            CHECK(earliest.first == 2);
            CHECK(earliest.stamp_ns <= stamp_ns);
        }
    }
}

TEST_CASE("timeline: a clock that was surely wrong leaves no doubt") {
    Clocks booted_behind;
    booted_behind.run(600).step(Step::OUTAGE, -240).run(2).step(Step::CHANGE, 300).run(100);
    Clocks returned;
    returned.run(300).step(Step::CHANGE, 900).run(2).step(Step::CHANGE, -900).run(298);
    returned.step(Step::OUTAGE, 60).run(102);
    for (const auto trust : {Timeline::Trust::earliest, Timeline::Trust::latest}) {
        for (const Clocks* clocks : {&booted_behind, &returned}) {
            CHECK(is_at(clocks->ago(562, trust), 1, 200));
            CHECK(is_at(clocks->at(200, trust), 1, 200));
        }
    }
}

}  // namespace
