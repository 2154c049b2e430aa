#include "fsm/history/history.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <utility>

#include "fsm/invariant.h"
#include "fsm/shares.h"

namespace cairn::fsm {

namespace {

constexpr std::size_t prefetch_distance = 4;  // in events

// An event is charged for its index entry in advance, so that a search never evicts events.
std::size_t indexed_bytes_of(const Event& event) {
    return event.memory_bytes() + NameIndex::bytes_per_change;
}

}  // namespace

Cursor Cursor::after(const Event& event) {
    return {event.at_index, event.last_of_index ? whole_entry : event.at_position + 1};
}

std::optional<Cursor> Cursor::parse(std::string_view text) {
    Cursor cursor;
    const char* const end = text.data() + text.size();
    const char* const dot = std::from_chars(text.data(), end, cursor.index).ptr;
    if (dot != end) {
        std::from_chars(dot + 1, end, cursor.position);
    }
    // This also refuses what couldn't be parsed.
    return cursor.format() == text ? std::optional(cursor) : std::nullopt;
}

std::string Cursor::format() const {
    std::string text = std::to_string(index);
    if (position != whole_entry) {
        text += '.';
        text += std::to_string(position);
    }
    return text;
}

History::History(const HistoryOptions& options, Index begin)
    : options_(options), oldest_{begin}, oldest_timed_{oldest_} {}

void History::reset(Index begin, std::int64_t utc_ns) {
    *this = History(options_, begin);
    oldest_timed_.time_ns = utc_ns;
}

void History::forget(Index last) {
    while (!events_.empty() && events_.front().at_index <= last) {
        drop_oldest();
    }
    oldest_ = std::max(oldest_, {last});
    oldest_timed_.place = std::max(oldest_timed_.place, oldest_);
}

void History::limit(const HistoryOptions& options) {
    options_ = options;
    drop_excess();
}

void History::append(std::span<const Event> events) {
    for (const Event& event : events) {
        // replay() relies on the order.
        FSM_INVARIANT(Cursor::before(event) >=
                      (events_.empty() ? oldest_ : Cursor::after(events_.back())));
        bytes_ += indexed_bytes_of(event);
        if (const std::size_t bytes = event.value_bytes(); bytes >= large_item_bytes_min) {
            large_.push_back(Cursor::before(event));
            large_bytes_ += bytes;
        }
        events_.push_back(event);
        drop_excess();
    }
}

void History::advance(Index index, std::int64_t utc_ns, std::int64_t overdue_ns) {
    if (oldest_timed_.time_ns == 0) {
        oldest_timed_.time_ns = utc_ns;
    }
    if (overdue_ns != 0) {
        overdue_.emplace_back(index, overdue_ns);
    }
    // While values are overdue, overdue_index() needs the entries, even without their events.
    while (overdue_ns == 0 && !overdue_.empty() && overdue_.front().first < oldest_.index) {
        overdue_.pop_front();
    }
}

void History::drop_excess() {
    while (events_.size() > options_.events_max || bytes_ > options_.bytes_max) {
        if (events_.size() <= options_.events_max && large_bytes_ > options_.bytes_max / 2) {
            drop_oldest_large_values();
        } else {
            drop_oldest();
        }
    }
}

void History::drop_oldest() {
    if (events_.size() > 2 * prefetch_distance) {
        prefetch(prefetch_distance, 2 * prefetch_distance);
    }
    const Event& event = events_.front();
    if (!large_.empty() && large_.front() == Cursor::before(event)) {
        drop_oldest_large_values();
    }
    // Not Cursor::after(), because a cursor for the last event of an entry can have either form.
    oldest_ = {event.at_index, event.at_position + 1};
    if (oldest_ > oldest_timed_.place) {
        oldest_timed_ = {oldest_, event.time_ns};
    }
    bytes_ -= indexed_bytes_of(event);
    events_.pop_front();
    if (!blocks_.empty() && blocks_.begin()->first == dropped_count_ / block_events) {
        blocks_.erase(blocks_.begin());
    }
    ++dropped_count_;
}

void History::drop_oldest_large_values() {
    Event& event = *(events_.begin() + (first_after(large_.front()) - events_.cbegin()));
    large_.pop_front();
    stripped_index_ = event.at_index;
    large_bytes_ -= event.value_bytes();
    bytes_ -= event.value_bytes();
    event.value.bytes = nullptr;
    if (event.prev_value) {
        event.prev_value->bytes = nullptr;
    }
}

Index History::lasting_index() const {
    Index index = std::max(oldest_.index, stripped_index_);
    const bool has_dropped_events = oldest_.position != Cursor::whole_entry;
    if (has_dropped_events && !events_.empty()) {
        index = std::max(index, events_[events_.size() / 2].at_index - 1);
    }
    if (stripped_index_ > oldest_.index && !large_.empty()) {
        index = std::max(index, large_[large_.size() / 2].index - 1);
    }
    return index;
}

const Event* History::from_newest(std::size_t age) const {
    if (age >= events_.size()) {
        return nullptr;
    }
    const std::size_t at = events_.size() - 1 - age;
    if (at >= 2 * prefetch_distance) {
        prefetch(at - prefetch_distance, at - 2 * prefetch_distance);
    }
    return &events_[at];
}

// Old events are no longer in the CPU's cache. Loads the one at `far`, and the values of the one at
// `near`, which an earlier call has loaded.
void History::prefetch(std::size_t near, std::size_t far) const {
    __builtin_prefetch(&events_[far]);
    __builtin_prefetch(&events_[far].prev_value);
    const Event& event = events_[near];
    event.value.bytes.prefetch();
    if (event.prev_value) {
        event.prev_value->bytes.prefetch();
    }
}

bool History::restore(Event event, std::int64_t overdue_ns) {
    // The events of one entry are numbered from 0.
    const Event* const next = events_.empty() ? nullptr : &events_.front();
    event.last_of_index = next == nullptr || next->at_position == 0;
    const bool follows =
        event.last_of_index
            ? event.at_index < (next == nullptr ? oldest_.index + 1 : next->at_index)
            : event.at_index == next->at_index && event.at_position + 1 == next->at_position;
    const std::size_t bytes = indexed_bytes_of(event);
    if (!follows || (overdue_ns != 0 && !event.last_of_index) ||
        events_.size() >= options_.events_max || bytes_ + bytes > options_.bytes_max) {
        return false;
    }
    if (overdue_ns != 0) {
        overdue_.emplace_front(event.at_index, overdue_ns);
    }
    bytes_ += bytes;
    oldest_ = Cursor::before(event);
    if (event.value_bytes() >= large_item_bytes_min) {
        large_.push_front(oldest_);
        large_bytes_ += event.value_bytes();
    }
    events_.push_front(std::move(event));
    blocks_.clear();
    return true;
}

bool History::restore_oldest(const Cursor& place) {
    const bool is_in_entry = !events_.empty() && events_.front().at_position != 0;
    if (place > oldest_ || (is_in_entry && place != oldest_)) {
        return false;
    }
    oldest_ = place;
    return true;
}

bool History::restore_overdue(Index index, std::int64_t overdue_ns) {
    if (index == 0 || overdue_ns <= 0 || (!overdue_.empty() && index >= overdue_.front().first)) {
        return false;
    }
    overdue_.emplace_front(index, overdue_ns);
    return true;
}

Index History::overdue_before(Index index) const {
    const auto found = std::ranges::lower_bound(overdue_, std::pair(index, std::int64_t{0}));
    return found == overdue_.begin() ? 0 : std::prev(found)->first;
}

std::int64_t History::overdue_time_ns(Index index) const {
    const auto found = std::ranges::lower_bound(overdue_, std::pair(index, std::int64_t{0}));
    return found == overdue_.end() || found->first != index ? 0 : found->second;
}

Index History::overdue_index(std::int64_t deadline_ns) const {
    const auto found = std::ranges::partition_point(
        overdue_, [deadline_ns](const auto& entry) { return entry.second < deadline_ns; });
    return deadline_ns == 0 || found == overdue_.end() ? 0 : found->first;
}

std::deque<Event>::const_iterator History::first_after(Cursor place) const {
    return std::partition_point(events_.begin(), events_.end(),
                                [&](const Event& event) { return Cursor::before(event) < place; });
}

}  // namespace cairn::fsm
