#include "server/history/timeline.h"

#include <algorithm>

#include "server/base/duration.h"

namespace cairn::history {
namespace {

// Stamps can be anything, so their sums need more than 64 bits.
using WideNs = __int128_t;

std::int64_t clamped_ns(WideNs ns) {
    return static_cast<std::int64_t>(std::clamp<WideNs>(ns, INT64_MIN, INT64_MAX));
}

}  // namespace

// The entries from one step up to the next.
struct ClockPeriod {
    fsm::Index first = 0;
    fsm::Index last = UINT64_MAX;
    std::int64_t begin_ns = 0;  // its first and last stamp
    std::int64_t end_ns = INT64_MAX;
    WideNs step_ns = 0;  // the size of the step with which it begins
    server::v1::ClockStep::Cause cause = {};

    StampedTime at(WideNs stamp_ns) const { return {first, last, clamped_ns(stamp_ns)}; }
};

namespace {

// Returns the periods in which the stamps pass the time, or after which they skip it. There are
// several only if the stamps ran backward across it.
std::vector<ClockPeriod> periods_passing(std::span<const ClockPeriod> periods,
                                         std::int64_t earliest_ns, std::int64_t utc_ns) {
    std::vector<ClockPeriod> passing;
    for (std::size_t i = 0; i < periods.size(); ++i) {
        const bool goes_forward = i + 1 < periods.size() && periods[i + 1].step_ns >= 0;
        if (periods[i].begin_ns <= utc_ns &&
            (goes_forward ? utc_ns < periods[i + 1].begin_ns : earliest_ns <= periods[i].end_ns)) {
            passing.push_back(periods[i]);
        }
    }
    return passing;
}

// Counts a duration back to `utc_ns` as if no time had passed in the jumps of a running clock.
StampedTime count_without_jumps(std::span<const ClockPeriod> periods, WideNs utc_ns) {
    std::size_t i = periods.size() - 1;
    for (; i > 0 && utc_ns < periods[i].begin_ns; --i) {
        if (periods[i].cause == server::v1::ClockStep::CHANGE || periods[i].step_ns < 0) {
            utc_ns -= periods[i].step_ns;
        }
    }
    return periods[i].at(utc_ns);
}

// Clocks that only drift, and leaders whose clocks differ a little, cause no doubt.
bool is_nearly_same(std::span<const ClockPeriod> periods, const StampedTime& one,
                    const StampedTime& other) {
    const auto is_small = [](WideNs ns) { return std::max(ns, -ns) <= 10 * server::ns_per_s; };
    const auto is_jump_between = [&](const ClockPeriod& each) {
        return (one.first < each.first) != (other.first < each.first) && !is_small(each.step_ns);
    };
    return is_small(WideNs{one.stamp_ns} - other.stamp_ns) &&
           std::ranges::none_of(periods, is_jump_between);
}

// After a jump backward, even a short duration can lead to before the first stamp.
std::optional<LocatedTime> locate_before_all(std::span<const ClockPeriod> periods,
                                             const server::Moment& moment) {
    const ClockPeriod& first = periods.front();
    const std::int64_t utc_ns = moment.utc_ns.value_or(0);
    const StampedTime other = count_without_jumps(periods, utc_ns);
    if (moment.ago_ns && other.stamp_ns >= first.begin_ns &&
        !is_nearly_same(periods, first.at(utc_ns), other)) {
        return LocatedTime{first.first == 0 ? first.at(utc_ns) : StampedTime{.last = 0}, other};
    }
    return first.first == 0 ? std::optional(LocatedTime{first.at(utc_ns)}) : std::nullopt;
}

// For a time that no clock has shown. The step after `last` is the last one that skips it. If the
// stamps ran backward before that, an earlier period has the nearest stamp below the time, and the
// changes since then may have been made after it.
LocatedTime locate_skipped(std::span<const ClockPeriod> periods, const ClockPeriod& last,
                           const server::Moment& moment, std::int64_t earliest_ns) {
    const std::int64_t utc_ns = moment.utc_ns.value_or(0);
    const auto nearness = [earliest_ns](const ClockPeriod& each) {
        return each.end_ns < earliest_ns ? each.end_ns : INT64_MIN;
    };
    const StampedTime nearest = std::ranges::max(periods, {}, nearness).at(utc_ns);
    const StampedTime latest = last.at(utc_ns);
    if (moment.ago_ns) {
        for (const StampedTime& other : {count_without_jumps(periods, utc_ns), nearest}) {
            if (!is_nearly_same(periods, latest, other)) {
                return {latest, other};
            }
        }
        return {latest};
    }
    if (nearest == latest) {
        return {latest};
    }
    // A time in an outage follows all changes before that outage.
    const auto next = std::ranges::upper_bound(periods, last.first, {}, &ClockPeriod::first);
    return next->cause == server::v1::ClockStep::CHANGE ? LocatedTime{nearest, latest}
                                                        : LocatedTime{latest, nearest};
}

}  // namespace

std::optional<server::v1::ClockStep> clock_step_of(const Record& record) {
    if (record.is_event()) {
        return std::nullopt;
    }
    server::v1::SideEffects effects;
    const bool has_step =
        effects.ParseFromArray(record.body.data(), static_cast<int>(record.body.size())) &&
        effects.has_clock_step();
    return has_step ? std::optional(effects.clock_step()) : std::nullopt;
}

void Timeline::add(const server::v1::ClockStep& step) {
    insert({step.index(), step.before_ns(), step.after_ns(), step.cause()});
}

void Timeline::add(const Timeline& other) {
    for (const Step& step : other.steps_) {
        insert(step);
    }
}

void Timeline::insert(const Step& step) {
    const auto next = std::ranges::lower_bound(steps_, step.index, {}, &Step::index);
    if (next == steps_.end() || next->index != step.index) {
        steps_.insert(next, step);
    }
    if (steps_.size() > steps_max) {
        steps_.erase(steps_.begin());
    }
}

std::vector<ClockPeriod> Timeline::periods() const {
    std::vector<ClockPeriod> all(1);
    for (const Step& step : steps_) {
        all.back().last = step.index - 1;
        all.back().end_ns = step.before_ns;
        if (step.before_ns == 0) {
            all.clear();
        }
        all.push_back({.first = step.index,
                       .begin_ns = step.after_ns,
                       .step_ns = WideNs{step.after_ns} - step.before_ns,
                       .cause = step.cause});
    }
    return all;
}

std::optional<LocatedTime> Timeline::find(const server::Moment& moment,
                                          const fsm::TimedCursor& oldest) const {
    std::vector<ClockPeriod> all = periods();
    if (all.front().first == 0 && oldest.place.index <= all.front().last) {
        all.front().begin_ns = oldest.time_ns;
    }
    const std::int64_t utc_ns = moment.utc_ns.value_or(0);
    // A printed time stands for the end of its second or millisecond, which can be after its
    // period.
    const std::int64_t earliest_ns = clamped_ns(WideNs{moment.earliest_ns()} - server::ns_per_ms);
    std::vector<ClockPeriod> passing = periods_passing(all, earliest_ns, utc_ns);
    if (passing.empty()) {
        return locate_before_all(all, moment);
    }
    const auto skips = [earliest_ns](const ClockPeriod& each) { return each.end_ns < earliest_ns; };
    if (std::ranges::all_of(passing, skips)) {
        return locate_skipped(all, passing.back(), moment, earliest_ns);
    }
    // A jump that only skips the time is no second occurrence of it.
    std::erase_if(passing, skips);
    if (moment.ago_ns) {
        std::ranges::reverse(passing);
    }
    const StampedTime time = passing.front().at(utc_ns);
    const StampedTime other =
        moment.ago_ns ? count_without_jumps(all, utc_ns) : passing.back().at(utc_ns);
    const bool is_same = moment.ago_ns ? is_nearly_same(all, time, other) : time == other;
    return LocatedTime{time, is_same ? std::nullopt : std::optional(other)};
}

fsm::TimedCursor Timeline::with_valid_stamp(const fsm::TimedCursor& stamped) const {
    const std::vector<ClockPeriod> all = periods();
    const ClockPeriod& period =
        *std::ranges::lower_bound(all, stamped.place.index, {}, &ClockPeriod::last);
    return {stamped.place, stamped.place.index < period.first
                               ? period.begin_ns
                               : std::max(stamped.time_ns, period.begin_ns)};
}

std::int64_t Timeline::elapsed_ns(const fsm::TimedCursor& from, const fsm::TimedCursor& to) const {
    WideNs begin_ns = from.time_ns;
    for (const Step& step : steps_) {
        if (step.index > from.place.index && step.index <= to.place.index) {
            begin_ns = step.after_ns + (step.before_ns == 0 ? 0 : begin_ns - step.before_ns);
        }
    }
    return clamped_ns(to.time_ns - begin_ns);
}

std::int64_t Timeline::shift_ns(fsm::Index from, fsm::Index to) const {
    WideNs sum_ns = 0;
    for (auto step = std::ranges::upper_bound(steps_, from, {}, &Step::index);
         step != steps_.end() && step->index <= to; ++step) {
        sum_ns += step->before_ns == 0 ? 0 : WideNs{step->after_ns} - step->before_ns;
    }
    return clamped_ns(sum_ns);
}

void Timeline::keep_expiry_times(std::span<fsm::Event> events, fsm::Index present) const {
    for (fsm::Event& event : events) {
        for (fsm::Value* value : {&event.value, event.prev_value ? &*event.prev_value : nullptr}) {
            if (value != nullptr && value->deadline_ns != 0) {
                value->deadline_ns =
                    clamped_ns(WideNs{value->deadline_ns} - shift_ns(event.at_index, present));
            }
        }
    }
}

}  // namespace cairn::history
