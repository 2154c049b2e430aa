// When values were written, as a time of day that doesn't change afterwards.
//
// From cluster version 7 on, ValueNotes::time_ns is UTC. Earlier writes have log time, which stands
// still during an outage. Converting them all would take too long, so the offsets of their time are
// kept. Owned by the state machine.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "fsm/types.h"

namespace cairn::fsm {

// From entry `first` up to the next period, UTC is ValueNotes::time_ns plus the offset.
struct ClockPeriod {
    Index first = 0;
    std::int64_t offset_ns = 0;
};

class WriteTimes {
 public:
    static constexpr std::size_t periods_max = 1024;

    // The UTC of a write in entry `index`; 0 stays 0, "not known".
    std::int64_t utc_ns(Index index, std::int64_t time_ns) const;
    std::span<const ClockPeriod> periods() const { return periods_; }

    // Before version 7 the periods aren't replicated: a node has those since its snapshot.
    void note_empty_entry(Index index, std::int64_t time_ns);
    void note_offset(Index index, std::int64_t time_ns, std::int64_t offset_ns);

    // Entry `index` raises the version to 7. All nodes take the periods that the leader knew up to
    // entry `known_index`; `offset_ns` applies from there on.
    void freeze(std::span<const ClockPeriod> known, Index known_index, std::int64_t offset_ns,
                Index index);
    // From a snapshot. False, and nothing changes, unless they are in order and within the limit.
    bool restore(std::vector<ClockPeriod> periods);

 private:
    void add(const ClockPeriod& period);

    std::vector<ClockPeriod> periods_;  // the first also covers everything before it
    Index empty_index_ = 0;             // of the last entry without a command; 0: none
    std::int64_t empty_time_ns_ = 0;
};

// Log time plus an offset from the log, which may be anything. At least 1.
std::int64_t utc_of(std::int64_t time_ns, std::int64_t offset_ns);

}  // namespace cairn::fsm
