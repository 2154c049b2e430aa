// The questions that the history on disk answers. Each call does a few milliseconds of work, and
// leaves in its argument how far it has come. On the thread of the archive.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "fsm/history/change_scan.h"
#include "fsm/history/past_scan.h"
#include "server/history/archive.h"

namespace cairn::history {

enum class Progress : std::uint8_t {
    more,
    done,
    too_old,  // the archive doesn't reach back that far
    failed,   // a file can't be read; a later attempt may work
};

// The next events for a stream.
struct Replay {
    fsm::NameBounds names;
    bool needs_ended_values = true;  // otherwise they are empty
    std::size_t events_max = 1;
    std::size_t bytes_max = 1;  // the last event can exceed it

    fsm::Cursor place;  // it has passed all events up to here
    std::vector<fsm::Event> events = {};
    std::size_t bytes = 0;  // their memory
};

// Reads until the archive ends, or until `replay` has something to send.
Progress replay(Archive& archive, Replay& replay);
// Reads until memory has the remaining events, or `ended` needs no more.
Progress follow(Archive& archive, fsm::EndedValues& ended);
// Goes back in time. Progress::too_old: it has come to the oldest place.
Progress scan_changes(Archive& archive, fsm::ChangeScan& scan);

// The records after a place, up to `until` or about `bytes_max`. It sets `after`, `last` and
// `records`, and is never at Progress::more. It also reads files beyond a hole.
Progress read_part(Archive& archive, const fsm::Cursor& after, const fsm::Cursor& until,
                   std::size_t bytes_max, server::v1::HistoryPart& part);

}  // namespace cairn::history
