// Archive: decides which records omit the value that they end, and tracks the files that have
// their sources (record.h).
//
// A source must outlive the records that refer to it. So a record refers only to a near one. Its
// file is then deleted no later than a file without referrers can be, and the size limit makes
// only a small part of the history unreadable.
#include <algorithm>
#include <cstdlib>

#include "fsm/work_limit.h"
#include "server/history/archive.h"

namespace cairn::history {
namespace {

// A smaller value is cheaper to write again than to look up.
constexpr fsm::WorkLimit omitted_bytes_min(512, 1);
// A forget may have to rewrite this much.
constexpr std::uint64_t source_distance_bytes_max = std::uint64_t{1} << 30;

}  // namespace

void Archive::choose_sources(const fsm::TimedCursor& now) {
    // The distance is lost at the far end of a full history, so it must be less than what the
    // omissions save.
    const bool saves_much = !sealed_.empty() && sealed_.back().file_id == sources_.file_id &&
                            3 * sources_.large_ended_bytes >= sealed_.back().bytes;
    const std::uint64_t limit_bytes = std::min(options_.bytes_max, allowance_.disk_bytes);
    std::uint64_t bytes_left =
        std::min(limit_bytes / (saves_much ? 4 : 16), source_distance_bytes_max);
    sources_ = {
        .file_id = newest_->id(), .after = newest_->after().place, .chosen_ns = now.time_ns};
    for (auto span = sealed_.rbegin();
         span != sealed_.rend() && span->last.place == sources_.after &&
         span->bytes <= bytes_left && timeline_.elapsed_ns(span->after, now) <= file_span_ns() / 2;
         ++span) {
        bytes_left -= span->bytes;
        sources_.after = span->after.place;
    }
}

bool Archive::may_omit_ended(const fsm::Event& event, const fsm::Cursor& oldest) {
    const fsm::Value* const ended = event.ended();
    // Until version 26 is in force, the last release must be able to read the files.
    if (ended == nullptr || ended->bytes.size() < omitted_bytes_min.get() || !event.records_moves ||
        event.only_adds_ttl()) {
        return false;
    }
    if (sources_.file_id != newest_->id()) {
        choose_sources({fsm::Cursor::before(event), event.time_ns});
    }
    sources_.large_ended_bytes += ended->bytes.size();
    const bool may_use_earlier_files =
        oldest <= sources_.after &&
        std::abs(event.time_ns - sources_.chosen_ns) <= file_span_ns() / 2;
    const fsm::Cursor after = may_use_earlier_files ? sources_.after : newest_->after().place;
    // A store can begin with values at entry 1, which has no events.
    return ended->index > std::max<fsm::Index>(after.index, 1) && ended->index < event.at_index;
}

fsm::TimedCursor Archive::oldest_complete() const {
    const fsm::TimedCursor first = oldest();
    const Span newest = span_of(*newest_, 0);
    if (newest.needs_sources_until(first.place.index)) {
        return newest.last_referrer;
    }
    for (auto span = sealed_.rbegin(); span != sealed_.rend() && span->last.place > first.place;
         ++span) {
        if (span->needs_sources_until(first.place.index)) {
            return span->last_referrer;
        }
    }
    return first;
}

std::size_t Archive::count_older_files(std::int64_t age_ns_max) const {
    const auto is_young = [&](const fsm::TimedCursor& place) {
        return age_ns(place) <= age_ns_max;
    };
    const auto first_young = std::ranges::find_if(sealed_, is_young, &Span::last);
    if (first_young == sealed_.begin()) {
        return 0;
    }
    fsm::Index needed_index = UINT64_MAX;
    const auto note_sources = [&](const Span& span) {
        if (span.needs_sources_until(needed_index) && is_young(span.last_referrer)) {
            needed_index = span.first_source_index;
        }
    };
    std::for_each(first_young, sealed_.end(), note_sources);
    note_sources(span_of(*newest_, 0));
    const auto first_needed = std::partition_point(
        sealed_.begin(), first_young,
        [&](const Span& each) { return each.last.place.index < needed_index; });
    return static_cast<std::size_t>(first_needed - sealed_.begin());
}

}  // namespace cairn::history
