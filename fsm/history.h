// The newest events. Those who need older ones go on in the history on disk (server/history). Part
// of the state machine, and from cluster version 5 on of its snapshots.
//
// It keeps the latest events without gaps, up to a number and a size; the oldest are dropped first.
// But while large events fill more than half of that size, the oldest of them lose their values
// instead: their Value::bytes are null. So a few large writes displace only the history of these
// names. Nodes can differ in how far it reaches back.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/types.h"

namespace cairn::fsm {

// A place between events: after all events of the entries before `index` and the first `position`
// events of that entry; after all of them when `position` is whole_entry. As text "42.3" or "42".
struct Cursor {
    static constexpr std::uint32_t whole_entry = UINT32_MAX;

    Index index = 0;
    std::uint32_t position = whole_entry;

    // The place after `event`.
    static Cursor after(const Event& event);
    // The place right before it.
    static Cursor before(const Event& event) { return {event.at_index, event.at_position}; }
    // None unless format() could have written it.
    static std::optional<Cursor> parse(std::string_view text);
    std::string format() const;

    friend auto operator<=>(const Cursor&, const Cursor&) = default;
};

// A place, and a time in UTC at which the state was as it is there. 0: no such time is known.
struct TimedCursor {
    Cursor place;
    std::int64_t time_ns = 0;
};

struct HistoryOptions {
    std::size_t events_max = 100'000;
    // Events with their names and values; bytes that two events share count twice.
    std::size_t bytes_max = std::size_t{64} << 20;
};

class History {
 public:
    // Has no events up to and including entry `begin`.
    explicit History(const HistoryOptions& options = {}, Index begin = 0);

    // Forgets everything up to and including entry `begin`.
    void reset(Index begin, std::int64_t utc_ns = 0);
    // The same, but later events stay.
    void forget(Index last);
    // Drops what the new limits don't allow.
    void limit(const HistoryOptions& options);

    // All events of the entries that follow, in order.
    void append(std::span<const Event> events);
    // After each entry. `overdue_ns` is its log time if it left overdue values
    // (StateMachine::has_overdue), otherwise 0.
    void advance(Index index, std::int64_t utc_ns, std::int64_t overdue_ns);

    // The earliest place from which all events are there, with or without their values.
    Cursor oldest() const { return oldest_; }
    // An entry whose later events stay for a while, with their values. Once the history is full,
    // each write moves oldest(), so this is its middle.
    Index lasting_index() const;
    // From here on they also have their times and authors.
    const TimedCursor& oldest_timed() const { return oldest_timed_; }

    // Appends the first `events_max` events after a place (see Cursor) to `out`: those of the value
    // `name`, or with `prefix` those of all names that start with it. False, and nothing is
    // appended, when events after that place have been dropped, or the values of those to append.
    // It looks at no event after `until`, and skips those that streams don't send.
    bool replay(Index after_index, std::uint32_t after_position, std::string_view name, bool prefix,
                std::vector<Event>& out, std::size_t events_max = SIZE_MAX,
                const Cursor& until = {UINT64_MAX}) const;
    // The place after so many events that follow `place`. None if there are no more than that.
    std::optional<Cursor> place_after(const Cursor& place, std::size_t count) const;

    // The time of the entry if it left overdue values, else 0.
    std::int64_t overdue_time_ns(Index index) const;
    // The first entry that left a value with this deadline overdue; 0: none.
    Index overdue_index(std::int64_t deadline_ns) const;
    bool knows_overdue() const { return !overdue_.empty(); }
    // The last entry before this one that is known to have left overdue values; 0: none.
    Index overdue_before(Index index) const;

    // Snapshots have the events from the newest to the oldest, so that those that are dropped
    // meanwhile are missing at the end. The event with `age` newer ones, or null:
    const Event* from_newest(std::size_t age) const;
    // Adds an event before all others, and at the end the place from which they are complete.
    // `overdue_ns` is 0 or, for the last event of an entry, its time as in advance(). False,
    // and nothing changes, if that can't be or exceeds a limit.
    bool restore(Event event, std::int64_t overdue_ns);
    bool restore_oldest(const Cursor& place);
    // Likewise for an entry that left overdue values, and of which the snapshot has no event.
    bool restore_overdue(Index index, std::int64_t overdue_ns);

    // Valid until the next change.
    struct Events {
        std::deque<Event>::const_iterator first;
        std::deque<Event>::const_iterator last;
        auto begin() const { return first; }
        auto end() const { return last; }
    };
    Events events_after(const Cursor& place) const { return {first_after(place), events_.end()}; }
    Events events_before(const Cursor& place) const {
        return {events_.begin(), first_after(place)};
    }

    std::size_t size() const { return events_.size(); }
    // The number of events after a place: replay() looks at no more.
    std::size_t size_after(const Cursor& place) const {
        return static_cast<std::size_t>(events_.end() - first_after(place));
    }
    std::size_t bytes() const { return bytes_; }

 private:
    void drop_excess();
    void drop_oldest();
    void drop_oldest_large_values();
    void prefetch(std::size_t near, std::size_t far) const;
    std::deque<Event>::const_iterator first_after(Cursor place) const;

    HistoryOptions options_;
    Cursor oldest_;
    TimedCursor oldest_timed_;
    std::deque<Event> events_;
    // The entries that left overdue values, with their log times, in order.
    std::deque<std::pair<Index, std::int64_t>> overdue_;
    std::size_t bytes_ = 0;
    std::deque<Cursor> large_;     // the places before the large events that have their values
    std::size_t large_bytes_ = 0;  // of these values
    Index stripped_index_ = 0;     // the last entry with an event that has lost its values
};

}  // namespace cairn::fsm
