// The recent events, so that a stream can resume where it was cut and a list can show an earlier
// moment. Part of the state machine, and from cluster version 5 on of its snapshots.
//
// It keeps the latest events without gaps, up to a number and a size; the oldest are dropped first.
// But while large events fill more than half of that size, the oldest of them lose their values
// instead: their Value::bytes are null. So a few large writes cut off only those who follow these
// names. Nodes can differ in how far it reaches back.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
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
    // None unless format() could have written it.
    static std::optional<Cursor> parse(std::string_view text);
    std::string format() const;

    friend auto operator<=>(const Cursor&, const Cursor&) = default;
};

struct HistoryOptions {
    std::size_t events_max = 100'000;
    // Events with their names and values; bytes that two events share count twice.
    std::size_t bytes_max = std::size_t{64} << 20;
    // Events that are younger than this stay beyond those limits, up to these. 0: none do.
    std::int64_t recent_ns = 0;
    std::size_t recent_events_max = 0;
    std::size_t recent_bytes_max = 0;
};

class History {
 public:
    // Has no events up to and including entry `begin`.
    explicit History(const HistoryOptions& options = {}, Index begin = 0);

    // Forgets everything up to and including entry `begin`.
    void reset(Index begin);
    // Drops what the new limits don't allow.
    void limit(const HistoryOptions& options);

    // All events of the entries that follow, in order.
    void append(std::span<const Event> events);
    // After each entry, with its log time: drops some of the events that are no longer recent.
    void advance(Index index, std::int64_t time_ns);

    // The earliest place from which all events are there, with or without their values.
    Cursor oldest() const { return oldest_; }

    // Appends the first `events_max` events after a place (see Cursor) to `out`: those of the value
    // `name`, or with `prefix` those of all names that start with it. False, and nothing is
    // appended, when events after that place have been dropped, or the values of those to append.
    // It looks at no event after `until`.
    bool replay(Index after_index, std::uint32_t after_position, std::string_view name, bool prefix,
                std::vector<Event>& out, std::size_t events_max = SIZE_MAX,
                const Cursor& until = {UINT64_MAX}) const;
    // The place after so many events that follow `place`. None if there are no more than that.
    std::optional<Cursor> place_after(const Cursor& place, std::size_t count) const;

    // The newest entry, applied at `time_ns`, left overdue values (StateMachine::has_overdue).
    void note_overdue(Index index, std::int64_t time_ns) { overdue_[index] = time_ns; }
    // The time of the entry if it left overdue values, else 0.
    std::int64_t overdue_time_ns(Index index) const;

    // Snapshots have the events from the newest to the oldest, so that those that are dropped
    // meanwhile are missing at the end. The event with `age` newer ones, or null:
    const Event* from_newest(std::size_t age) const;
    // Adds an event before all others, and at the end the place from which they are complete.
    // `overdue_ns` is 0 or, for the last event of an entry, its time as in note_overdue(). False,
    // and nothing changes, if that can't be or exceeds a limit.
    bool restore(Event event, std::int64_t overdue_ns);
    bool restore_oldest(const Cursor& place);

    // Calls `use` for each event of the entries after `index`, in order; returns their number.
    template <typename Use>
    std::size_t for_each_after(Index index, Use use) const {
        std::size_t count = 0;
        for (auto event = first_after({index}); event != events_.end(); ++event, ++count) {
            use(*event);
        }
        return count;
    }

    // Valid until the next change.
    struct Events {
        std::deque<Event>::const_iterator first;
        std::deque<Event>::const_iterator last;
        auto begin() const { return first; }
        auto end() const { return last; }
    };
    Events events_after(const Cursor& place) const { return {first_after(place), events_.end()}; }

    std::size_t size() const { return events_.size(); }
    // The number of events after a place: replay() looks at no more.
    std::size_t size_after(const Cursor& place) const {
        return static_cast<std::size_t>(events_.end() - first_after(place));
    }
    std::size_t bytes() const { return bytes_; }

 private:
    void drop_excess();
    // Drops one event or its values if a limit is exceeded, unless it is after entry `last`.
    bool drop_one(std::size_t events_max, std::size_t bytes_max, Index last);
    void drop_oldest();
    void drop_oldest_large_values();
    void prefetch(std::size_t near, std::size_t far) const;
    std::deque<Event>::const_iterator first_after(Cursor place) const;

    HistoryOptions options_;
    Cursor oldest_;
    std::deque<Event> events_;
    // Fewer than events_: each of these entries has expired several values.
    std::map<Index, std::int64_t> overdue_;
    // Entries about a second apart, with their times. Only the first isn't recent.
    std::deque<std::pair<Index, std::int64_t>> times_;
    std::size_t bytes_ = 0;
    std::deque<Cursor> large_;     // the places before the large events that have their values
    std::size_t large_bytes_ = 0;  // of these values
};

}  // namespace cairn::fsm
