// Remembers that a write has lacked space on this node, which lets old versions give way
// (disk_plan.h).
//
// Owned by the node, on the Raft thread; all times are steady.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/store/node_state.h"

namespace cairn::server {

class BlockedWrites {
 public:
    // Call this after each turn of the stores, while `node` still says what they have seen.
    void turn(const NodeState& node, std::int64_t now_ns) {
        if (node.used.blocked_writes > count_) {  // the sum shrinks when a store is deleted
            until_ns_ = std::max(until_ns_, now_ns + (node.lacks_disk_room ? refused_ns : held_ns));
        }
        count_ = node.used.blocked_writes;
    }

    bool has_any(std::int64_t now_ns) const { return now_ns < until_ns_; }

 private:
    // A write that waits is counted again and again, so this only has to reach the next ping.
    static constexpr std::int64_t held_ns = 2'000'000'000;
    // A refused client comes back later. Meanwhile a snapshot has to fail and be tried again. That
    // also holds if the log finds one more segment: new values would fill it, and then no snapshot
    // would fit even without the versions.
    static constexpr std::int64_t refused_ns = 60'000'000'000;

    std::uint64_t count_ = 0;
    std::int64_t until_ns_ = INT64_MIN;
};

}  // namespace cairn::server
