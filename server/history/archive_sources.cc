// Archive: decides which records omit the value that they end, and tracks the files that have
// their sources (record.h).
//
// A source must outlive the records that refer to it. So a record refers only to a near one. Its
// file is then deleted no later than a file without referrers can be, and the size limit makes at
// most a quarter of the history unreadable. Records refer to earlier files only while that saves
// more than this quarter. A forget then also rewrites little besides the values that it restores.
#include <algorithm>
#include <cstdlib>

#include "fsm/work_limit.h"
#include "server/history/archive.h"

namespace cairn::history {
namespace {

// A smaller value is cheaper to write again than to look up.
constexpr fsm::WorkLimit omitted_bytes_min(512, 1);
// A forget may have to rewrite this much.
constexpr std::uint64_t source_distance_bytes_max = std::uint64_t{512} << 20;

}  // namespace

void Archive::choose_sources(const fsm::TimedCursor& now) {
    const std::uint64_t limit_bytes = std::min(options_.bytes_max, allowance_.disk_bytes);
    std::uint64_t bytes_left = std::min(limit_bytes / 4, source_distance_bytes_max);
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

bool Archive::has_near_source(const fsm::Event& event, const fsm::Cursor& oldest) {
    if (sources_.file_id != newest_->id()) {
        choose_sources({fsm::Cursor::before(event), event.time_ns});
    }
    return event.ended()->index > sources_.after.index && oldest <= sources_.after &&
           std::abs(event.time_ns - sources_.chosen_ns) <= file_span_ns() / 2;
}

std::uint32_t Archive::bytes_to_omit(const fsm::Event& event, const fsm::Cursor& oldest) {
    constexpr std::size_t record_head_bytes = 50;
    const fsm::Value* const ended = event.ended();
    // Until version 26 is in force, the last release must be able to read the files. A store can
    // begin with values at entry 1, which has no events.
    const bool is_large = ended != nullptr && ended->bytes.size() >= omitted_bytes_min.get() &&
                          event.records_moves && !event.only_adds_ttl() && ended->index > 1 &&
                          ended->index < event.at_index;
    const auto bytes = is_large ? static_cast<std::uint32_t>(ended->bytes.size()) : 0U;
    const bool is_in_file = is_large && ended->index > newest_->after().place.index;
    const bool is_near = is_large && !is_in_file && has_near_source(event, oldest);
    const auto full_bytes = static_cast<std::int64_t>(
        record_head_bytes + event.name.size() + event.value_bytes() - (is_in_file ? bytes : 0));
    const auto range_bytes = static_cast<std::int64_t>(options_.file.file_bytes / 8);
    gain_bytes_ = std::clamp(gain_bytes_ + (is_near ? 3 * std::int64_t{bytes} : 0) - full_bytes,
                             -range_bytes, range_bytes);
    return is_in_file || (is_near && gain_bytes_ > 0) ? bytes : 0;
}

fsm::TimedCursor Archive::complete_from(const fsm::TimedCursor& first) const {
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
