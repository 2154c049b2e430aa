// Collects a page of past changes, from the newest to the oldest, in as many steps as that takes.
//
// step() is for the thread of the state machine. Where memory no longer has the events, the caller
// lets the history on disk go on, on any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/history/history.h"
#include "fsm/history/past_scan.h"

namespace cairn::fsm {

struct ChangeScan {
    // What it looks for.
    std::vector<NameBounds> ranges = {NameBounds::of_prefix("")};
    std::string by = {};                 // the name of a token or user; empty: anybody
    std::int64_t latest_ns = INT64_MAX;  // UTC
    Cursor since = {};
    std::size_t limit = 1;
    bool keys_only = false;  // values may lack their bytes

    Cursor place = {};  // it has passed all events after this
    std::vector<Event> changes = {};
    std::size_t bytes = 0;  // their memory
    bool has_more = false;  // than fit
    // If it can't go on: a time at which the state was as it is at `place`. 0: none is known.
    std::int64_t oldest_ns = 0;

    bool is_done() const { return has_more || place <= since; }
    // Whether the scan includes an event with this author and time. The caller checks the ranges.
    bool wants(std::string_view author, std::int64_t time_ns) const;
    // Takes the next event that it wants, unless that is before `since`, or the page is full.
    void add(Event event);
    // A source has no more events before `place`, and none at all before `oldest`.
    void run_out(const TimedCursor& oldest);

    ScanProgress step(const History& history, std::size_t& work_left);
};

}  // namespace cairn::fsm
