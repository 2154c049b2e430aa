// Detects a stalled disk: a single write that takes too long.
//
// Owned by the disk monitor, which reports the time at every tick. Pauses of the whole process or
// machine don't count, because the disk may have answered meanwhile. An idle disk isn't judged.
#pragma once

#include <cstdint>

#include "raft/core/types.h"

namespace cairn::server {

class StallDetector {
 public:
    enum class Change : std::uint8_t { none, began, ended };

    // A disk is stalled when one write takes `stall_ns`.
    explicit StallDetector(std::int64_t stall_ns) : stall_ns_(stall_ns) {}

    // `under_way` is the number of the current write; 0: none.
    Change observe(raft::Sequence under_way, std::int64_t now_ns);

    bool is_stalled() const { return stalled_; }
    // Duration of the current stall, or of the last one.
    std::int64_t stalled_ns() const { return stalled_ns_; }

 private:
    const std::int64_t stall_ns_;
    raft::Sequence under_way_ = 0;
    std::int64_t observed_ns_ = 0;
    std::int64_t watched_ns_ = 0;  // of the current write
    std::int64_t stalled_ns_ = 0;
    bool stalled_ = false;
};

}  // namespace cairn::server
