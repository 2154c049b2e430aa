#include "fsm/history.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <utility>

#include "fsm/invariant.h"
#include "fsm/shares.h"

namespace cairn::fsm {

namespace {

constexpr std::size_t prefetch_distance = 4;  // in events

std::size_t value_bytes_of(const Event& event) {
    return event.value.bytes.or_empty().size() +
           (event.prev_value ? event.prev_value->bytes.or_empty().size() : 0);
}

std::size_t bytes_of(const Event& event) {
    return sizeof(Event) + event.name.size() + value_bytes_of(event);
}

// The place right before `event`.
Cursor before(const Event& event) {
    return {event.at_index, event.at_position};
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
    : options_(options), oldest_{begin, Cursor::whole_entry} {}

void History::reset(Index begin) {
    events_.clear();
    overdue_.clear();
    bytes_ = 0;
    large_.clear();
    large_bytes_ = 0;
    oldest_ = {begin, Cursor::whole_entry};
}

void History::limit(const HistoryOptions& options) {
    options_ = options;
    drop_excess();
}

void History::append(std::span<const Event> events) {
    for (const Event& event : events) {
        // replay() relies on the order.
        FSM_INVARIANT(before(event) >= (events_.empty() ? oldest_ : Cursor::after(events_.back())));
        bytes_ += bytes_of(event);
        if (const std::size_t bytes = value_bytes_of(event); bytes >= large_item_bytes_min) {
            large_.push_back(before(event));
            large_bytes_ += bytes;
        }
        events_.push_back(event);
        drop_excess();
    }
}

void History::advance(Index index, std::int64_t time_ns) {
    constexpr std::int64_t interval_ns = 1'000'000'000;
    constexpr int dropped_max = 1000;
    if (options_.recent_ns == 0) {
        return;
    }
    if (times_.empty() || time_ns - times_.back().second >= interval_ns) {
        times_.emplace_back(index, time_ns);
    }
    const auto is_old = [&](std::size_t at) {
        return at < times_.size() && time_ns - times_[at].second > options_.recent_ns;
    };
    while (is_old(1)) {
        times_.pop_front();
    }
    for (int count = 0; count < dropped_max && is_old(0); ++count) {
        if (!drop_one(options_.events_max, options_.bytes_max, times_.front().first)) {
            return;
        }
    }
}

void History::drop_excess() {
    while (drop_one(std::max(options_.events_max, options_.recent_events_max),
                    std::max(options_.bytes_max, options_.recent_bytes_max), UINT64_MAX)) {
    }
}

bool History::drop_one(std::size_t events_max, std::size_t bytes_max, Index last) {
    if (events_.empty() || (events_.size() <= events_max && bytes_ <= bytes_max)) {
        return false;
    }
    const bool is_for_large = events_.size() <= events_max && large_bytes_ > bytes_max / 2;
    if ((is_for_large ? large_.front().index : events_.front().at_index) > last) {
        return false;
    }
    is_for_large ? drop_oldest_large_values() : drop_oldest();
    return true;
}

void History::drop_oldest() {
    if (events_.size() > 2 * prefetch_distance) {
        prefetch(prefetch_distance, 2 * prefetch_distance);
    }
    const Event& event = events_.front();
    if (!large_.empty() && large_.front() == before(event)) {
        drop_oldest_large_values();
    }
    // Not Cursor::after(), because a cursor for the last event of an entry can have either form.
    oldest_ = {event.at_index, event.at_position + 1};
    bytes_ -= bytes_of(event);
    events_.pop_front();
    overdue_.erase(overdue_.begin(), overdue_.lower_bound(oldest_.index));
}

void History::drop_oldest_large_values() {
    Event& event = *(events_.begin() + (first_after(large_.front()) - events_.cbegin()));
    large_.pop_front();
    large_bytes_ -= value_bytes_of(event);
    bytes_ -= value_bytes_of(event);
    event.value.bytes = nullptr;
    if (event.prev_value) {
        event.prev_value->bytes = nullptr;
    }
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
    const std::size_t bytes = bytes_of(event);
    if (!follows || (overdue_ns != 0 && !event.last_of_index) ||
        events_.size() >= options_.events_max || bytes_ + bytes > options_.bytes_max) {
        return false;
    }
    if (overdue_ns != 0) {
        note_overdue(event.at_index, overdue_ns);
    }
    bytes_ += bytes;
    oldest_ = before(event);
    if (value_bytes_of(event) >= large_item_bytes_min) {
        large_.push_front(oldest_);
        large_bytes_ += value_bytes_of(event);
    }
    events_.push_front(std::move(event));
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

std::int64_t History::overdue_time_ns(Index index) const {
    const auto found = overdue_.find(index);
    return found == overdue_.end() ? 0 : found->second;
}

std::deque<Event>::const_iterator History::first_after(Cursor place) const {
    return std::partition_point(events_.begin(), events_.end(),
                                [&](const Event& event) { return before(event) < place; });
}

std::optional<Cursor> History::place_after(const Cursor& place, std::size_t count) const {
    return size_after(place) <= count
               ? std::nullopt
               : std::optional(before(first_after(place)[static_cast<std::ptrdiff_t>(count)]));
}

bool History::replay(Index after_index, std::uint32_t after_position, std::string_view name,
                     bool prefix, std::vector<Event>& out, std::size_t events_max,
                     const Cursor& until) const {
    const Cursor after{after_index, after_position};
    if (after < oldest_) {
        return false;
    }
    std::size_t left = events_max;
    const auto end = first_after(std::max(after, until));
    for (auto event = first_after(after); event != end && left > 0; ++event) {
        if (prefix ? event->name.starts_with(name) : event->name == name) {
            if (!event->value.bytes) {
                out.resize(out.size() - (events_max - left));
                return false;
            }
            out.push_back(*event);
            --left;
        }
    }
    return true;
}

}  // namespace cairn::fsm
