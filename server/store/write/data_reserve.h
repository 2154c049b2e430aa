// Lets a small store still grow a little when other stores have filled the cluster, so that it can
// take locks and change settings.
//
// The reserve lies beyond the limit for the data, which stays available for the stores' quotas.
// Each store has its own part, so none can take another's. A part is free again when the data of
// all stores is back within the limit.
//
// Owned by a store's admission, on the Raft thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/store/node_state.h"

namespace cairn::server {

class DataReserve {
 public:
    // Call this in each turn. `own` is this store's part of `node.used`. `leads` says whether this
    // node leads the store and has applied the entries of earlier terms. Other growth is no use of
    // the reserve, but a log or a snapshot that the node catches up with.
    void update(const NodeState& node, const MemoryUse& own, bool leads) {
        base_bytes_ = std::exchange(has_led_, leads) && leads ? base_bytes_ : own.data_bytes;
        const auto beyond = [](std::uint64_t bytes, std::uint64_t level) {
            return bytes - std::min(bytes, level);
        };
        const std::uint64_t excess_bytes = beyond(node.used.data_bytes, node.data_bytes_max);
        base_bytes_ = std::clamp(base_bytes_, beyond(own.data_bytes, excess_bytes), own.data_bytes);
        const std::uint64_t share_bytes = node.data_bytes_max / node.store_count;
        const std::uint64_t part_bytes = std::max(share_bytes / part_divisor, part_bytes_min);
        // The writes of other stores that aren't applied yet don't count: they may all be refused.
        free_bytes_ = std::min(beyond(std::min(base_bytes_ + part_bytes, share_bytes),
                                      own.data_bytes + own.unapplied_bytes),
                               beyond(node.data_bytes_max / excess_divisor, excess_bytes));
    }

    std::uint64_t free_bytes() const { return free_bytes_; }

 private:
    static constexpr std::uint64_t part_divisor = 64;
    static constexpr std::uint64_t part_bytes_min = 2048;
    // A new leader doesn't know what its store has taken. So the reserve also ends when the data of
    // all stores is an eighth beyond the limit.
    static constexpr std::uint64_t excess_divisor = 8;

    std::uint64_t base_bytes_ = 0;  // the store's data without what it has taken
    std::uint64_t free_bytes_ = 0;
    bool has_led_ = false;  // in the last turn
};

}  // namespace cairn::server
