#include "server/history/timeline.h"

#include <algorithm>
#include <functional>

#include "server/base/duration.h"

namespace cairn::history {
namespace {

// Stamps can be anything, so their sums need more than 64 bits.
using WideNs = __int128_t;

std::int64_t clamped_ns(WideNs ns) {
    return static_cast<std::int64_t>(std::clamp<WideNs>(ns, INT64_MIN, INT64_MAX));
}

WideNs magnitude_ns(WideNs ns) {
    return std::max(ns, -ns);
}

}  // namespace

// The entries from one step up to the next.
struct ClockPeriod {
    fsm::Index first = 0;
    fsm::Index last = UINT64_MAX;
    WideNs begin_ns = 0;  // its first and last stamp
    WideNs end_ns = INT64_MAX;
    WideNs shift_ns = 0;  // the sum of all steps before it
    WideNs error_ns = 0;  // how far its stamps are ahead of the true time
    WideNs guess_ns = 0;  // the part of that error that the steps don't prove
    server::v1::ClockStep::Cause cause = {};
    bool is_surely_wrong = false;  // its clock has jumped and returned, or has booted behind

    bool shows(WideNs stamp_ns) const { return begin_ns <= stamp_ns && stamp_ns <= end_ns; }
    // Whether no time has passed since the previous period.
    bool is_continuous() const { return cause == server::v1::ClockStep::CHANGE; }
    // The sum of the steps since `earlier` that remains after the corrections.
    WideNs gap_ns(const ClockPeriod& earlier) const {
        return true_shift_ns() - earlier.true_shift_ns();
    }
    WideNs true_shift_ns() const { return shift_ns - error_ns; }
    bool overlaps(const ClockPeriod& earlier) const { return gap_ns(earlier) < -server::ns_per_s; }
};

namespace {

using Trust = Timeline::Trust;

constexpr std::int64_t hour_ns = 3600 * server::ns_per_s;
// Limits the searches for a correction.
constexpr std::size_t wrong_periods_max = 16;

// If the clock returns to that of the first period, this corrects the periods in between. Returns
// the position of the next trusted period.
std::size_t correct_return(std::span<ClockPeriod> periods, bool crosses_outages) {
    WideNs lasted_ns = 0;
    for (std::size_t next = 2; next < std::min(periods.size(), 2 + wrong_periods_max); ++next) {
        if (!crosses_outages && !(periods[1].is_continuous() && periods[next].is_continuous())) {
            break;
        }
        lasted_ns += periods[next - 1].end_ns - periods[next - 1].begin_ns;
        // A restart adds its outage to a jump, so the return may be inexact. But steps that are far
        // apart and only similar are more likely unrelated.
        const WideNs tolerance_ns =
            std::min<WideNs>(magnitude_ns(periods[1].gap_ns(periods[0])) / 8,
                             lasted_ns < hour_ns ? INT64_MAX : server::ns_per_s);
        if (magnitude_ns(periods[next].gap_ns(periods[0])) <= tolerance_ns) {
            for (ClockPeriod& wrong : periods.subspan(1, next - 1)) {
                wrong.guess_ns = crosses_outages ? wrong.gap_ns(periods[0]) : 0;
                wrong.error_ns += wrong.gap_ns(periods[0]);
                wrong.is_surely_wrong = wrong.is_surely_wrong || !crosses_outages;
            }
            return next;
        }
    }
    return 1;
}

void correct_returns(std::span<ClockPeriod> periods, bool crosses_outages) {
    while (!periods.empty()) {
        periods = periods.subspan(correct_return(periods, crosses_outages));
    }
}

// The second period may follow an outage. Its clock was wrong if it began before the first ended,
// and went forward later. It probably was wrong if it was set soon.
void correct_boot_clock(std::span<ClockPeriod> periods, Trust trust) {
    WideNs lasted_ns = 0;
    for (std::size_t next = 2; next < std::min(periods.size(), 2 + wrong_periods_max); ++next) {
        lasted_ns += periods[next - 1].end_ns - periods[next - 1].begin_ns;
        const WideNs behind_ns = -periods[1].gap_ns(periods[0]);
        const bool was_behind = behind_ns > 60 * server::ns_per_s;  // less may be drift
        const bool is_early = lasted_ns < std::max<WideNs>(hour_ns, behind_ns);
        // A much later reboot is unlikely to be the correction, but it is possible.
        const bool crosses_outages = was_behind && (is_early || trust == Trust::earliest);
        if (!periods[next].is_continuous() && !crosses_outages) {
            return;
        }
        const bool is_trusted = trust != Trust::first && is_early;
        if ((was_behind || is_trusted) && !periods[next].overlaps(periods[0])) {
            for (ClockPeriod& wrong : periods.subspan(1, next - 1)) {
                wrong.is_surely_wrong =
                    wrong.is_surely_wrong || (was_behind && wrong.overlaps(periods[0]));
                wrong.error_ns -= periods[next].gap_ns(wrong);
            }
        }
    }
}

// If the last period overlaps the one before, looks for a jump that the reboot has taken back.
void correct_jump_before_boot(std::span<ClockPeriod, 3> periods) {
    if (periods[1].is_continuous() && periods[2].overlaps(periods[1]) &&
        !periods[2].overlaps(periods[0])) {
        periods[1].guess_ns = periods[1].gap_ns(periods[0]);
        periods[1].error_ns += periods[1].guess_ns;
    }
}

// Moves the periods so that no time passes at a continuous step. The previous outage takes the
// difference, unless it is too short. Then all earlier periods move too.
void close_gaps(std::span<ClockPeriod> periods) {
    WideNs moved_ns = 0;
    WideNs all_moved_ns = 0;
    for (std::size_t next = periods.size() - 1; next > 0; --next) {
        const WideNs gap_ns = periods[next].gap_ns(periods[next - 1]);
        if (!periods[next].is_continuous() && gap_ns - all_moved_ns < -server::ns_per_s) {
            all_moved_ns = moved_ns;
        }
        moved_ns = periods[next].is_continuous() ? gap_ns : all_moved_ns;
        periods[next - 1].error_ns -= moved_ns;
        periods[next - 1].guess_ns -= moved_ns;
    }
}

// Corrects the periods between two outages to the clock that is most ahead, or most behind. For a
// time of day, only a period's own clock and later ones count, because a change is mostly a repair.
void trust_extreme_clock(std::span<ClockPeriod> periods, bool is_ahead, bool is_relative) {
    WideNs right_ns = periods.back().true_shift_ns();
    for (auto each = periods.rbegin(); each != periods.rend(); ++each) {
        const auto [behind_ns, ahead_ns] = std::minmax(
            {right_ns, each->true_shift_ns(), each->is_surely_wrong ? right_ns : each->shift_ns});
        right_ns = is_ahead ? ahead_ns : behind_ns;
        each->error_ns = each->shift_ns - right_ns;
    }
    if (is_relative) {
        for (ClockPeriod& each : periods) {
            each.error_ns = each.shift_ns - right_ns;
        }
    }
}

// A time means a later entry if the clocks of the past were further behind. A duration also does
// if the present clock is further ahead.
void trust_extreme_clocks(std::span<ClockPeriod> periods, bool is_latest, bool is_relative) {
    for (std::size_t begin = 0, end = 1; end <= periods.size(); ++end) {
        const bool is_present = end == periods.size();
        if (is_present || !periods[end].is_continuous()) {
            const bool is_ahead = is_present && is_relative ? is_latest : !is_latest;
            trust_extreme_clock(periods.subspan(begin, end - begin), is_ahead, is_relative);
            begin = end;
        }
    }
    const WideNs present_error_ns = is_relative ? periods.back().error_ns : 0;
    for (ClockPeriod& each : periods) {
        each.error_ns -= present_error_ns;
    }
}

// A duration counts back from the present, so no period may overlap the next one.
void remove_overlaps(std::span<ClockPeriod> periods) {
    for (std::size_t next = periods.size() - 1; next > 0; --next) {
        const WideNs overlap_ns = std::max<WideNs>(-periods[next].gap_ns(periods[next - 1]), 0);
        periods[next - 1].error_ns += overlap_ns;
        periods[next - 1].guess_ns += overlap_ns;
    }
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

std::vector<ClockPeriod> Timeline::periods(Trust trust) const {
    std::vector<ClockPeriod> all(1);
    for (const Step& step : steps_) {
        all.back().last = step.index - 1;
        all.back().end_ns = step.before_ns;
        const WideNs shift_ns = all.back().shift_ns + step.after_ns - step.before_ns;
        if (step.before_ns == 0) {
            all.clear();
        }
        all.push_back({.first = step.index,
                       .begin_ns = step.after_ns,
                       .shift_ns = shift_ns,
                       .cause = step.cause});
    }
    correct_returns(all, false);
    for (std::size_t next = 1; next < all.size(); ++next) {
        if (!all[next].is_continuous()) {
            correct_boot_clock(std::span(all).subspan(next - 1), trust);
            if (next >= 2) {
                correct_jump_before_boot(std::span(all).subspan(next - 2).first<3>());
            }
        }
    }
    if (trust != Trust::first) {  // the steps that a return takes back may have been outages
        correct_returns(all, true);
    }
    return all;
}

std::optional<StampedTime> Timeline::find(std::int64_t utc_ns, const fsm::TimedCursor& oldest,
                                          bool is_relative, Trust trust) const {
    std::vector<ClockPeriod> all = periods(trust);
    if (all.front().first == 0 && oldest.place.index <= all.front().last) {
        all.front().begin_ns = oldest.time_ns;
    }
    if (trust == Trust::earliest || trust == Trust::latest) {
        trust_extreme_clocks(all, trust == Trust::latest, is_relative);
    } else if (is_relative && trust != Trust::all) {
        close_gaps(all);
    }
    if (is_relative) {
        remove_overlaps(all);
    }
    auto found = std::ranges::find_if(
        all, [utc_ns](const ClockPeriod& each) { return each.shows(utc_ns + each.error_ns); });
    if (found == all.end()) {  // the time is in an outage, or before all periods
        found = all.begin();
        for (auto each = all.begin(); each != all.end(); ++each) {
            found = each->end_ns < utc_ns + each->error_ns ? each : found;
        }
    }
    const WideNs stamp_ns = utc_ns + found->error_ns;
    if (found->first != 0 && stamp_ns < found->begin_ns) {
        return std::nullopt;
    }
    // A printed time stands for the end of its second, which can be after the end of its period.
    const auto repeats = [utc_ns](const ClockPeriod& each) {
        return each.begin_ns <= utc_ns && utc_ns < each.end_ns + server::ns_per_s;
    };
    // Beyond an outage, a duration rests on wall clocks. One of them may call these changes newer.
    const auto may_be_newer = [utc_ns](const ClockPeriod& each) {
        return each.guess_ns > server::ns_per_s &&
               utc_ns < each.end_ns - each.error_ns + each.guess_ns;
    };
    const bool is_in_doubt =
        is_relative
            ? !std::all_of(found + 1, all.end(), std::mem_fn(&ClockPeriod::is_continuous)) &&
                  std::any_of(all.begin(), found + 1, may_be_newer)
            : std::any_of(found + (found->error_ns < 0 ? 0 : 1), all.end(), repeats);
    return StampedTime{found->first, found->last, clamped_ns(stamp_ns), is_in_doubt};
}

fsm::TimedCursor Timeline::corrected(const fsm::TimedCursor& stamped) const {
    const std::vector<ClockPeriod> all = periods(Trust::likely);
    const ClockPeriod& period =
        *std::ranges::lower_bound(all, stamped.place.index, {}, &ClockPeriod::last);
    const WideNs stamp_ns = stamped.place.index < period.first
                                ? period.begin_ns
                                : std::max<WideNs>(stamped.time_ns, period.begin_ns);
    return {stamped.place, clamped_ns(stamp_ns - period.error_ns)};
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
