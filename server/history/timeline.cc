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

WideNs distance_ns(WideNs one, WideNs other) {
    return std::max(one, other) - std::min(one, other);
}

}  // namespace

// The entries from one step up to the next.
struct Timeline::Period {
    fsm::Index first = 0;
    fsm::Index last = UINT64_MAX;
    WideNs begin_ns = 0;  // its first and last stamp
    WideNs end_ns = INT64_MAX;
    WideNs shift_ns = 0;  // the sum of all steps before it
    WideNs error_ns = 0;  // how far its stamps are ahead of the true time

    bool shows(WideNs stamp_ns) const { return begin_ns <= stamp_ns && stamp_ns <= end_ns; }
};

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
    insert({step.index(), step.before_ns(), step.after_ns()});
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

std::vector<Timeline::Period> Timeline::periods() const {
    std::vector<Period> all(1);
    for (const Step& step : steps_) {
        all.back().last = step.index - 1;
        all.back().end_ns = step.before_ns;
        const WideNs shift_ns = all.back().shift_ns + step.after_ns - step.before_ns;
        if (step.before_ns == 0) {
            all.clear();
        }
        all.push_back({.first = step.index, .begin_ns = step.after_ns, .shift_ns = shift_ns});
    }
    for (std::size_t trusted = 0; trusted < all.size();) {
        trusted = correct_after(all, trusted);
    }
    return all;
}

// If the clock returns to that of a trusted period, this sets the error of the periods in between.
// Returns the next trusted period.
std::size_t Timeline::correct_after(std::vector<Period>& periods, std::size_t trusted) {
    constexpr std::size_t wrong_periods_max = 16;
    constexpr std::int64_t hour_ns = 3600 * server::ns_per_s;
    const WideNs shift_ns = periods[trusted].shift_ns;
    const std::size_t end = std::min(periods.size(), trusted + 2 + wrong_periods_max);
    WideNs lasted_ns = 0;
    for (std::size_t next = trusted + 2; next < end; ++next) {
        lasted_ns += periods[next - 1].end_ns - periods[next - 1].begin_ns;
        // A restart adds its outage to a jump, so the return may be inexact. But steps that are far
        // apart and only similar are more likely unrelated.
        const WideNs tolerance_ns =
            std::min<WideNs>(distance_ns(periods[trusted + 1].shift_ns, shift_ns) / 8,
                             lasted_ns < hour_ns ? INT64_MAX : server::ns_per_s);
        if (distance_ns(periods[next].shift_ns, shift_ns) <= tolerance_ns) {
            for (std::size_t wrong = trusted + 1; wrong < next; ++wrong) {
                periods[wrong].error_ns = periods[wrong].shift_ns - shift_ns;
            }
            return next;
        }
    }
    return trusted + 1;
}

std::optional<StampedTime> Timeline::find(std::int64_t utc_ns, const fsm::TimedCursor& oldest,
                                          bool is_relative) const {
    std::vector<Period> all = periods();
    if (all.front().first == 0 && oldest.place.index <= all.front().last) {
        all.front().begin_ns = oldest.time_ns;
    }
    // A duration counts back from the present, so no period may overlap the next one.
    for (std::size_t next = all.size() - 1; is_relative && next > 0; --next) {
        Period& period = all[next - 1];
        period.error_ns =
            std::max(period.error_ns, period.end_ns - all[next].begin_ns + all[next].error_ns);
    }
    auto found = std::ranges::find_if(
        all, [utc_ns](const Period& each) { return each.shows(utc_ns + each.error_ns); });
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
    const auto repeats = [utc_ns](const Period& each) {
        return each.begin_ns <= utc_ns && utc_ns < each.end_ns + server::ns_per_s;
    };
    return StampedTime{
        found->first, found->last, clamped_ns(stamp_ns),
        !is_relative && std::any_of(found + (found->error_ns < 0 ? 0 : 1), all.end(), repeats)};
}

fsm::TimedCursor Timeline::corrected(const fsm::TimedCursor& stamped) const {
    const std::vector<Period> all = periods();
    const Period& period = *std::ranges::lower_bound(all, stamped.place.index, {}, &Period::last);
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

}  // namespace cairn::history
