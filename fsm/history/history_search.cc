// History: finds events by name.
//
// Writes don't maintain the index. Readers scan a block until that has cost about as much as
// sorting it, and then sort it for later readers.
#include <algorithm>

#include "fsm/history/history.h"

namespace cairn::fsm {

namespace {

constexpr std::size_t scans_before_sorting = 4;
// A run of at most this many events is always scanned.
constexpr std::size_t unindexed_events_max = 32;
constexpr std::size_t unfiltered_events_max = 256;  // limit for one batch
// Limit for the names that one search sorts.
constexpr std::size_t sorted_name_bytes_max = std::size_t{512} << 10;
constexpr std::size_t scanned_events_per_work_unit = 10;
constexpr std::size_t block_lookup_work = 4;
// A search that has done this much work leaves the sorting to later ones.
constexpr std::size_t work_before_sorting_max = 5'000;

Index replaced_index_of(const Event& event) {
    return event.prev_value ? event.prev_value->index : 0;
}

}  // namespace

History::Batch History::find_after(const Cursor& place, const ChangeFilter& filter,
                                   std::size_t& work) const {
    const std::size_t first = size() - size_after(place);
    const std::size_t end =
        filter.matches_all() ? std::min(size(), first + unfiltered_events_max) : block_end(first);
    return {find_in_block(first, end, filter, work),
            end == size() ? std::nullopt : std::optional(Cursor::after(events_[end - 1]))};
}

History::Batch History::find_before(const Cursor& place, const ChangeFilter& filter,
                                    std::int64_t latest_ns, std::size_t& work) const {
    const std::size_t end = size() - size_after(place);
    if (end == 0) {
        return {};
    }
    std::size_t first = block_begin(end - 1);
    Batch batch;
    if (events_[first].time_ns <= latest_ns || earliest_in_block_ns(first, work) <= latest_ns) {
        first = filter.matches_all() ? end - std::min(end, unfiltered_events_max) : first;
        batch.events = find_in_block(first, end, filter, work);
        std::ranges::reverse(batch.events);
    }
    batch.next = first == 0 ? std::nullopt : std::optional(Cursor::before(events_[first]));
    return batch;
}

std::size_t History::block_begin(std::size_t offset) const {
    return offset - std::min(offset, (dropped_count_ + offset) % block_events);
}

std::size_t History::block_end(std::size_t offset) const {
    return std::min(size(), offset + block_events - (dropped_count_ + offset) % block_events);
}

// The first event needn't be the earliest, because the clock can be set back.
std::int64_t History::earliest_in_block_ns(std::size_t begin, std::size_t& work) const {
    Block& block = blocks_[(dropped_count_ + begin) / block_events];
    const std::size_t count = block_end(begin) - begin;
    work += 1 + (count - block.timed_count) / scanned_events_per_work_unit;
    for (; block.timed_count < count; ++block.timed_count) {
        block.earliest_ns = std::min(block.earliest_ns, events_[begin + block.timed_count].time_ns);
    }
    return block.earliest_ns;
}

const NameIndex& History::index_for(std::size_t first, std::size_t end, std::size_t& work) const {
    Block& block = blocks_[(dropped_count_ + first) / block_events];
    const std::size_t begin = block_begin(first);
    const std::size_t count = block_end(first) - begin;
    std::size_t sorted_count = block.names.size();
    block.scanned_count += end - std::clamp(begin + sorted_count, first, end);
    if (block.scanned_count <= scans_before_sorting * count || work > work_before_sorting_max) {
        return block.names;
    }
    for (std::size_t bytes = 0; sorted_count < count && bytes < sorted_name_bytes_max;) {
        bytes += events_[begin + sorted_count++].name.size();
    }
    block.names.extend(
        sorted_count,
        [&](std::size_t number) -> std::string_view { return events_[begin + number].name; },
        [&](std::size_t number) { return replaced_index_of(events_[begin + number]); });
    block.scanned_count = 0;
    work += count;
    return block.names;
}

std::vector<const Event*> History::find_in_block(std::size_t first, std::size_t end,
                                                 const ChangeFilter& filter,
                                                 std::size_t& work) const {
    std::vector<const Event*> found;
    const bool wants_all = filter.matches_all();
    if (!wants_all && end - first > unindexed_events_max) {
        const NameIndex& index = index_for(first, end, work);
        const std::size_t begin = block_begin(first);
        const auto name_of = [&](std::size_t number) -> std::string_view {
            return events_[begin + number].name;
        };
        for (const std::uint32_t number : index.find(filter, name_of)) {
            if (begin + number >= first && begin + number < end) {
                found.push_back(&events_[begin + number]);
            }
        }
        work +=
            block_lookup_work * filter.ranges.size() + found.size() / scanned_events_per_work_unit;
        first = std::clamp(begin + index.size(), first, end);
    }
    work += (end - first) * filter.ranges.size() / scanned_events_per_work_unit;
    for (auto event = events_.begin() + static_cast<std::ptrdiff_t>(first); first < end;
         ++first, ++event) {
        if (wants_all || filter.matches(event->name, replaced_index_of(*event))) {
            found.push_back(&*event);
        }
    }
    return found;
}

bool History::has_event_after(const Cursor& place, const NameRange& names,
                              std::size_t& work) const {
    Batch batch{.next = place};
    while (batch.next && batch.events.empty()) {
        batch = find_after(*batch.next, {{&names, 1}}, work);
    }
    return !batch.events.empty();
}

bool History::replay(const Cursor& after, const NameRange& names, std::size_t events_max,
                     std::vector<Event>& out, std::size_t& work) const {
    if (after < oldest_) {
        return false;
    }
    const std::size_t old_size = out.size();
    for (Batch batch{.next = after}; batch.next && out.size() - old_size < events_max;) {
        batch = find_after(*batch.next, {{&names, 1}}, work);
        for (const Event* const event : batch.events) {
            if (out.size() - old_size == events_max) {
                break;
            }
            ++work;
            if (event->only_adds_ttl()) {
                continue;
            }
            if (!event->value.bytes) {
                out.resize(old_size);
                return false;
            }
            out.push_back(*event);
        }
    }
    return true;
}

}  // namespace cairn::fsm
