#include "fsm/history/write_times.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

namespace cairn::fsm {

std::int64_t utc_of(std::int64_t time_ns, std::int64_t offset_ns) {
    std::int64_t sum = 0;
    return __builtin_add_overflow(time_ns, offset_ns, &sum)
               ? std::numeric_limits<std::int64_t>::max()
               : std::max<std::int64_t>(sum, 1);
}

std::int64_t WriteTimes::utc_ns(Index index, std::int64_t time_ns) const {
    if (time_ns == 0 || periods_.empty()) {
        return time_ns;
    }
    const auto next = std::ranges::upper_bound(periods_, index, {}, &ClockPeriod::first);
    return utc_of(time_ns, (next == periods_.begin() ? next : std::prev(next))->offset_ns);
}

void WriteTimes::note_empty_entry(Index index, std::int64_t time_ns) {
    empty_index_ = index;
    empty_time_ns_ = time_ns;
}

// A term begins with an empty entry. Leaders of earlier releases accepted writes before they had
// corrected the offset, so a correction that follows soon is for the whole term.
void WriteTimes::note_offset(Index index, std::int64_t time_ns, std::int64_t offset_ns) {
    constexpr std::int64_t soon_ns = 2'000'000'000;
    const Index term_index = std::exchange(empty_index_, 0);
    add({term_index != 0 && time_ns - empty_time_ns_ < soon_ns ? term_index : index, offset_ns});
}

void WriteTimes::freeze(std::span<const ClockPeriod> known, Index known_index,
                        std::int64_t offset_ns, Index index) {
    periods_.clear();
    for (const ClockPeriod& period : known) {
        add({std::min(period.first, index), period.offset_ns});
    }
    add({std::min(known_index, index - 1) + 1, offset_ns});
    add({index + 1, 0});
}

bool WriteTimes::restore(std::vector<ClockPeriod> periods) {
    if (periods.size() > periods_max ||
        std::ranges::adjacent_find(periods, std::greater_equal(), &ClockPeriod::first) !=
            periods.end()) {
        return false;
    }
    periods_ = std::move(periods);
    return true;
}

void WriteTimes::add(const ClockPeriod& period) {
    while (!periods_.empty() && periods_.back().first >= period.first) {
        periods_.pop_back();
    }
    if (!periods_.empty() && periods_.back().offset_ns == period.offset_ns) {
        return;
    }
    if (periods_.size() == periods_max) {
        periods_.erase(periods_.begin());
    }
    periods_.push_back(period);
}

}  // namespace cairn::fsm
