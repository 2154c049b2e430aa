// Log time: the clock by which the leader stamps entries (LogCabin's cluster time; thesis §6.3).
// Within a term it advances like the leader's steady clock. While no node runs, it stands still.
//
// A follower counts on from the last time that it heard. So it is never ahead of its leader, and a
// deadline isn't reached early if it leads next. But it is behind if that message had waited, or if
// the node has restarted since. Votes therefore carry the voter's time. A node moves up to that
// time only as far as its own clocks allow, unless it has no record of them.
//
// A leader's clock can stand still, with its virtual machine. A reading from before an entry may
// include such a pause, so it doesn't show how old that entry is.
//
// A plain value. Callers pass the steady time.
#pragma once

#include <cstdint>
#include <optional>

#include "raft/core/types.h"

namespace cairn::raft {

// What a node knows about the clock of one leader.
struct ClockReading {
    Term term = 0;              // that leader's; 0: nothing is known
    std::int64_t heard_ns = 0;  // the log time that the leader sent
    std::int64_t now_ns = 0;    // the same, plus the steady time since
    bool has_gap = false;       // it may lack time in which the node was down
};

// What a node knows about the time since its previous process saved a reading.
struct Downtime {
    std::optional<std::int64_t> ns_max = {};  // nullopt: there is no known limit
    std::int64_t ns_min = 0;                  // the part in which that process no longer ran
};

class ClusterClock {
 public:
    // Continues from `last`, which here and below is the last entry of the node's log.
    ClusterClock(const LogPosition& last, std::int64_t steady_ns);

    // Continues from a reading of the previous process instead, if that fits the log.
    void resume(const ClockReading& saved, const Downtime& down, const LogPosition& last,
                std::int64_t steady_ns);
    // The leader of `term` has sent `heard_ns`. That counts even if it is earlier than this clock:
    // entries must be measured by the clock that stamped them, and drift must not add up.
    void observe(Term term, std::int64_t heard_ns, std::int64_t steady_ns);
    // Call this after observe() with the stamp of the last entry, if that message may have added
    // it.
    void on_entry(std::int64_t stamp_ns);
    // Takes the best_reading() of another node. A leader must not call this, because a jump would
    // shorten the TTLs that it has stamped.
    void catch_up(const ClockReading& other, const LogPosition& last, std::int64_t steady_ns);

    std::int64_t now_ns(std::int64_t steady_ns) const { return steady_ns + latest_.offset_ns; }
    bool has_gap() const { return has_gap_; }
    ClockReading reading(std::int64_t steady_ns) const { return read(latest_, steady_ns); }
    // The same, but without the messages that seem to have waited.
    ClockReading best_reading(std::int64_t steady_ns) const { return read(best_, steady_ns); }

 private:
    struct Sample {
        Term term = 0;
        std::int64_t heard_ns = 0;
        std::int64_t offset_ns = 0;  // log time minus steady time
    };

    ClockReading read(const Sample& sample, std::int64_t steady_ns) const {
        return {sample.term, sample.heard_ns, steady_ns + sample.offset_ns, has_gap_};
    }

    Sample latest_;
    Sample best_;
    std::int64_t offset_ns_max_ = INT64_MAX;  // the most that this node's own clocks allow
    // The most that they prove. It limits the readings from before the last entry.
    std::int64_t proven_offset_ns_ = latest_.offset_ns;
    // The steady time since which the leader's messages agree with each other.
    std::optional<std::int64_t> agreed_since_ns_;
    bool has_gap_ = true;
};

}  // namespace cairn::raft
