// Remembers that a write has lacked space on this node, which lets old versions give way
// (disk_plan.h).
//
// Owned by the node, on the Raft thread; all times are steady.
#pragma once

#include <cstdint>
#include <optional>

#include "server/store/node_state.h"

namespace cairn::server {

class BlockedWrites {
 public:
    // Call this with each heartbeat.
    void tick(const NodeState& node, std::int64_t now_ns) {
        if (node.used.blocked_writes > count_) {  // the sum shrinks when a store is deleted
            blocked_ns_ = now_ns;
        }
        count_ = node.used.blocked_writes;
        if (blocked_ns_ && now_ns - *blocked_ns_ > (node.lacks_disk_room ? refused_ns : held_ns)) {
            blocked_ns_.reset();
        }
    }

    bool has_any() const { return blocked_ns_.has_value(); }

 private:
    // A write that waits is counted again and again, so this only has to reach the next ping.
    static constexpr std::int64_t held_ns = 2'000'000'000;
    // A refused client comes back later. Meanwhile a snapshot has to fail and be tried again.
    static constexpr std::int64_t refused_ns = 60'000'000'000;

    std::uint64_t count_ = 0;
    std::optional<std::int64_t> blocked_ns_;
};

}  // namespace cairn::server
