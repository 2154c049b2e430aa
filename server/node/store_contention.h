// Detects whether several stores compete for the node. For the Raft thread.
#pragma once

#include <cstdint>
#include <utility>

#include "fsm/catalog.h"
#include "server/base/duration.h"

namespace cairn::server {

class StoreContention {
 public:
    // A store counts as active for this long after a request.
    static constexpr std::int64_t active_ns = 2 * ns_per_s;

    // A client of this node or of another has read or written in the store.
    void record(fsm::StoreId store, std::int64_t steady_ns) {
        if (std::exchange(last_, store) != store) {
            other_until_ns_ = last_until_ns_;
        }
        last_until_ns_ = steady_ns + active_ns;
    }

    bool has_several_active(std::int64_t steady_ns) const { return steady_ns < other_until_ns_; }

 private:
    fsm::StoreId last_ = 0;
    std::int64_t last_until_ns_ = INT64_MIN;
    std::int64_t other_until_ns_ = INT64_MIN;  // of the most recent store besides last_
};

}  // namespace cairn::server
