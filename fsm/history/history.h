// The newest events. Those who need older ones go on in the history on disk (server/history). Part
// of the state machine, and from cluster version 5 on of its snapshots.
//
// It keeps the latest events without gaps, up to a number and a size; the oldest are dropped first.
// But while large events fill more than half of that size, the oldest of them lose their values
// instead: their Value::bytes are null. So a few large writes displace only the history of these
// names. Nodes can differ in how far it reaches back.
//
// Searches build an index of names as they go, so even readers must be on one thread at a time.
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

#include "fsm/history/name_index.h"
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
    // Events with their names, values and index; bytes that two events share count twice.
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

    // Searches add to `work`, in units of the time for one value. They include reserved names.
    //
    // Appends the first `events_max` events of these names after a place to `out`. False, and
    // nothing is appended, when events after that place have been dropped, or the values of those
    // to append. It skips those that streams don't send.
    bool replay(const Cursor& after, const NameRange& names, std::size_t events_max,
                std::vector<Event>& out, std::size_t& work) const;
    bool has_event_after(const Cursor& place, const NameRange& names, std::size_t& work) const;

    // The matches among a limited number of events. Valid until the next change.
    struct Batch {
        std::vector<const Event*> events = {};  // the nearest one first
        // Where the search goes on; none if it has passed all events.
        std::optional<Cursor> next = {};
    };
    Batch find_after(const Cursor& place, const ChangeFilter& filter, std::size_t& work) const;
    // It may leave out events that are later than `latest_ns`.
    Batch find_before(const Cursor& place, const ChangeFilter& filter, std::int64_t latest_ns,
                      std::size_t& work) const;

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

    std::size_t size() const { return events_.size(); }
    // The number of events after a place.
    std::size_t size_after(const Cursor& place) const {
        return static_cast<std::size_t>(events_.end() - first_after(place));
    }
    std::size_t bytes() const { return bytes_; }

 private:
    // What searches know about up to `block_events` events in a row.
    struct Block {
        NameIndex names;                // of its first events
        std::size_t scanned_count = 0;  // events that searches have passed since `names` last grew
        std::size_t timed_count = 0;
        std::int64_t earliest_ns = INT64_MAX;  // of its first `timed_count` events
    };
    static constexpr std::size_t block_events = 4096;

    // These take offsets in events_.
    std::size_t block_begin(std::size_t offset) const;
    std::size_t block_end(std::size_t offset) const;
    std::int64_t earliest_in_block_ns(std::size_t begin, std::size_t& work) const;
    const NameIndex& index_for(std::size_t first, std::size_t end, std::size_t& work) const;
    std::vector<const Event*> find_in_block(std::size_t first, std::size_t end,
                                            const ChangeFilter& filter, std::size_t& work) const;

    void drop_excess();
    void drop_oldest();
    void drop_oldest_large_values();
    void prefetch(std::size_t near, std::size_t far) const;
    std::deque<Event>::const_iterator first_after(Cursor place) const;

    HistoryOptions options_;
    Cursor oldest_;
    TimedCursor oldest_timed_;
    std::deque<Event> events_;
    std::size_t dropped_count_ = 0;
    mutable std::map<std::size_t, Block> blocks_;  // by (dropped_count_ + offset) / block_events
    // The entries that left overdue values, with their log times, in order.
    std::deque<std::pair<Index, std::int64_t>> overdue_;
    std::size_t bytes_ = 0;
    std::deque<Cursor> large_;     // the places before the large events that have their values
    std::size_t large_bytes_ = 0;  // of these values
    Index stripped_index_ = 0;     // the last entry with an event that has lost its values
};

}  // namespace cairn::fsm
