// Maps times of day to log entries, although the leader's clock can jump.
//
// Every change has the time that the leader's clock showed: its stamp. Stamps grow steadily between
// two clock steps. An outage also ends with a step, because log time stands still meanwhile.
// The leader records which steps may be outages; at the others, no time has passed.
//
// A duration counts log time and outages. For a time of day, the stamps of a clock count as wrong
// if it jumps and later returns, or if it is set soon after an outage. If it goes back and stays
// there, a time that it showed twice means the first occurrence.
//
// A plain value, for any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "server/history/record.h"

namespace cairn::history {

// The entries between two clock steps, and the stamp that a time has among them.
struct StampedTime {
    fsm::Index first = 0;  // 0: no earlier step is known
    fsm::Index last = UINT64_MAX;
    std::int64_t stamp_ns = 0;
    bool is_in_doubt = false;  // a clock went back, so the time may also mean other entries

    // Whether the entry with this index and stamp had been written by then.
    bool includes(fsm::Index index, std::int64_t time_ns) const {
        return index <= last && (index <= first || time_ns <= stamp_ns);
    }
    friend bool operator==(const StampedTime&, const StampedTime&) = default;
};

// Returns nullopt unless the record's entry has set the clock.
std::optional<server::v1::ClockStep> clock_step_of(const Record& record);

struct ClockPeriod;

class Timeline {
 public:
    static constexpr std::size_t steps_max = 1024;  // beyond it, the oldest are dropped

    // Which clock is right, if several have been in use between two outages. A time is in doubt
    // if the choice matters.
    enum class Trust : std::uint8_t {
        likely,
        first,     // a boot clock is right unless it is behind
        earliest,  // the choice with which a time means the oldest entry
        latest,    // the choice with which it means the newest entry
        all,       // a virtual machine was paused without knowing it
    };

    // Steps may come in any order, and more than once.
    void add(const server::v1::ClockStep& step);
    void add(const Timeline& other);

    // `oldest` is where the history begins. Returns nullopt for a time before the store was created
    // or restored. `is_relative`: the time is the present stamp minus a duration.
    std::optional<StampedTime> find(std::int64_t utc_ns, const fsm::TimedCursor& oldest,
                                    bool is_relative = false, Trust trust = Trust::likely) const;
    // Replaces the stamp with the time for which find() returns it.
    fsm::TimedCursor corrected(const fsm::TimedCursor& stamped) const;
    // How long the cluster ran between two stamps: without clock steps, and so without outages.
    std::int64_t elapsed_ns(const fsm::TimedCursor& from, const fsm::TimedCursor& to) const;
    // The sum of the steps after entry `from`, up to entry `to`.
    std::int64_t shift_ns(fsm::Index from, fsm::Index to) const;
    // Shifts the deadlines, so that the UTC offset at entry `present` gives the expiry times that
    // the events had when they happened.
    void keep_expiry_times(std::span<fsm::Event> events, fsm::Index present) const;

    friend bool operator==(const Timeline&, const Timeline&) = default;

 private:
    struct Step {
        fsm::Index index = 0;
        std::int64_t before_ns = 0;
        std::int64_t after_ns = 0;
        server::v1::ClockStep::Cause cause = {};
        friend bool operator==(const Step&, const Step&) = default;
    };

    void insert(const Step& step);
    std::vector<ClockPeriod> periods(Trust trust) const;

    std::vector<Step> steps_;  // sorted by index
};

}  // namespace cairn::history
