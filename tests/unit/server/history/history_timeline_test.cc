#include <cstdint>
#include <optional>

#include <doctest/doctest.h>

#include "server/history/timeline.h"

namespace {

using cairn::history::LocatedTime;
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

    LocatedTime find(const cairn::server::Moment& moment) const {
        return timeline_.find(moment, {}).value_or(LocatedTime());
    }
    LocatedTime ago(std::int64_t minutes) const {
        return find({.utc_ns = now_ns_ - minutes * minute_ns, .ago_ns = minutes * minute_ns});
    }
    LocatedTime at(std::int64_t minute) const {
        return find({.utc_ns = created_ns + minute * minute_ns});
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

bool is_at(const std::optional<StampedTime>& time, std::uint64_t step, std::int64_t minute) {
    return time && time->first == step && time->stamp_ns == created_ns + minute * minute_ns;
}

bool is_surely_at(const LocatedTime& located, std::uint64_t step, std::int64_t minute) {
    return is_at(located.time, step, minute) && !located.other;
}

TEST_CASE("timeline: a time means its stamp, whatever has moved the clock forward") {
    for (const Step::Cause cause : {Step::CHANGE, Step::OUTAGE, Step::UNKNOWN}) {
        Clocks clocks;
        clocks.run(600).step(Step::OUTAGE, 800).run(25).step(cause, 120).run(5);
        CHECK(is_surely_at(clocks.at(1000), 1, 1000));
        CHECK(is_surely_at(clocks.at(1420), 2, 1420));
        CHECK(is_surely_at(clocks.at(1500), 2, 1500));
        CHECK(is_surely_at(clocks.at(1546), 3, 1546));
        CHECK(clocks.at(-1) == LocatedTime());
    }
}

TEST_CASE("timeline: a duration is in doubt across a jump, but not across an outage") {
    Clocks clocks;
    clocks.run(600).step(Step::OUTAGE, 800).run(25);
    CHECK(is_surely_at(clocks.ago(900), 1, 525));
    clocks.step(Step::CHANGE, 120).run(5);
    CHECK(is_surely_at(clocks.ago(4), 3, 1546));
    CHECK(is_at(clocks.ago(10).time, 2, 1540));
    CHECK(is_at(clocks.ago(10).other, 2, 1420));
    CHECK(is_at(clocks.ago(900).other, 1, 530));
}

TEST_CASE("timeline: a jump back by the sum of two outages leaves a duration in doubt") {
    Clocks clocks;
    clocks.run(100).step(Step::OUTAGE, 300).run(100).step(Step::OUTAGE, 500).run(100);
    clocks.step(Step::CHANGE, -800).run(50);
    CHECK(is_at(clocks.ago(100).other, 3, 1050));
    CHECK(is_at(clocks.ago(700).other, 2, 450));
}

TEST_CASE("timeline: a duration is in doubt across two boots with wrong clocks and a jump") {
    for (const std::int64_t first_error : {-170, 170}) {
        for (const std::int64_t second_error : {-40, 40}) {
            for (const std::int64_t jump : {-25, 25}) {
                Clocks clocks;
                for (const std::int64_t error : {first_error, second_error}) {
                    clocks.run(100).step(Step::OUTAGE, 300 + error);
                    clocks.run(100).step(Step::CHANGE, -error);
                }
                clocks.run(100).step(Step::CHANGE, jump).run(100);
                for (const std::int64_t minutes : {150, 250, 650, 750, 1150}) {
                    INFO(first_error, " ", second_error, " ", jump, " ", minutes);
                    CHECK(clocks.ago(minutes).other);
                }
            }
        }
    }
}

TEST_CASE("timeline: a time that the clock showed twice has two meanings") {
    for (const Step::Cause cause : {Step::CHANGE, Step::OUTAGE, Step::UNKNOWN}) {
        Clocks clocks;
        clocks.run(600).step(cause, -60).run(30);
        CHECK(is_surely_at(clocks.at(500), 1, 500));
        CHECK(is_at(clocks.at(550).time, 1, 550));
        CHECK(is_at(clocks.at(550).other, 2, 550));
        CHECK(is_surely_at(clocks.ago(20), 2, 550));
        CHECK(is_at(clocks.ago(40).time, 1, 530));
        CHECK(is_at(clocks.ago(40).other, 1, 590));
        CHECK(is_surely_at(clocks.run(100).at(601), 2, 601));
    }
}

TEST_CASE("timeline: a clock that was behind for a while leaves the times that it skipped alone") {
    Clocks clocks;
    clocks.run(100).step(Step::CHANGE, -5000).run(10);
    CHECK(clocks.ago(30).time.last == 0);
    CHECK(is_at(clocks.ago(30).other, 1, 80));
    clocks.step(Step::CHANGE, 5000).run(50);
    CHECK(is_surely_at(clocks.at(50), 1, 50));
}

TEST_CASE("timeline: a time in an outage is in doubt if the clock has booted behind") {
    Clocks clocks;
    clocks.run(600).step(Step::OUTAGE, -240).run(1).step(Step::CHANGE, 300).run(50);
    CHECK(is_at(clocks.at(630).time, 1, 630));
    CHECK(is_at(clocks.at(630).other, 2, 630));
    CHECK(is_surely_at(clocks.step(Step::OUTAGE, 100).at(750), 3, 750));
}

TEST_CASE("timeline: a clock that was ahead for a while leaves other times alone") {
    Clocks clocks;
    clocks.run(100).step(Step::CHANGE, 5000).run(10).step(Step::CHANGE, -5000).run(50);
    CHECK(is_surely_at(clocks.at(130), 3, 130));
    CHECK(is_surely_at(clocks.ago(70), 1, 90));
    CHECK(is_at(clocks.ago(55).other, 2, 5105));
    CHECK(is_at(clocks.at(5105).time, 2, 5105));
    // The printed second of the last change ends after the clock was set back.
    const std::int64_t second_end_ns = created_ns + 5110 * minute_ns + 999'999'999;
    CHECK(clocks.find({.utc_ns = second_end_ns, .is_whole_second = true}).time.first == 2);
}

}  // namespace
