// Maps times of day to log entries, although the leader's clock can jump.
//
// Every change has the time that the leader's clock showed: its stamp. Stamps grow steadily between
// two clock steps. An outage also ends with a step, because log time stands still meanwhile.
// The leader records which steps may be outages; at the others, no time has passed.
//
// A time means these stamps, and a duration the present stamp minus that much. No stamp is ever
// corrected: a paused virtual machine and a wrong clock that was set leave the same steps.
//
// A plain value, for any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "server/base/moment.h"
#include "server/history/record.h"

namespace cairn::history {

// The entries between two clock steps, and the stamp that a time has among them.
struct StampedTime {
    fsm::Index first = 0;  // 0: no earlier step is known
    fsm::Index last = UINT64_MAX;
    std::int64_t stamp_ns = 0;

    // Whether the entry with this index and stamp had been written by then.
    bool includes(fsm::Index index, std::int64_t time_ns) const {
        return index <= last && (index <= first || time_ns <= stamp_ns);
    }
    friend bool operator==(const StampedTime&, const StampedTime&) = default;
};

struct LocatedTime {
    StampedTime time;
    // What else the moment can mean, because the stamps ran backward across its time, or because
    // the clock jumped during its duration. It is in doubt if a change lies between the two.
    std::optional<StampedTime> other = {};
    friend bool operator==(const LocatedTime&, const LocatedTime&) = default;
};

// Returns nullopt unless the record's entry has set the clock.
std::optional<server::v1::ClockStep> clock_step_of(const Record& record);

struct ClockPeriod;

class Timeline {
 public:
    static constexpr std::size_t steps_max = 1024;  // beyond it, the oldest are dropped

    // Steps may come in any order, and more than once.
    void add(const server::v1::ClockStep& step);
    void add(const Timeline& other);

    // `moment` has a time. If the clock has shown it twice, a time of day means the first
    // occurrence, and a duration the last. `oldest` is where the history begins. Returns nullopt
    // for a time before the store was created or restored, or a `time` whose `last` is 0 if it has
    // an `other`.
    std::optional<LocatedTime> find(const server::Moment& moment,
                                    const fsm::TimedCursor& oldest) const;
    // The entries before a new or restored store's first step have no valid stamp. This gives them
    // the first one that find() accepts.
    fsm::TimedCursor with_valid_stamp(const fsm::TimedCursor& stamped) const;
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
    std::vector<ClockPeriod> periods() const;

    std::vector<Step> steps_;  // sorted by index
};

}  // namespace cairn::history
