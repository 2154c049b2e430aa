// Adds up the counters of all stores. The sums never fall, even when a store is deleted.
//
// On the Raft thread. The sums miss what a store counts between the last update and its deletion.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "raft/base/statistics.h"
#include "server/node/store_set.h"

namespace cairn::server {

// It must consist only of 64-bit counters, because StoreTotals treats it as an array.
struct StoreCounts {
    std::uint64_t rejected_messages = 0;
    std::uint64_t truncations = 0;
    std::uint64_t applied_entries = 0;
    raft::DurationFigures apply;
    raft::DurationFigures commit;
    raft::DurationFigures write;
    std::array<std::uint64_t, failure_count> writes{};
    std::uint64_t forwarded_writes = 0;
    ReadService::Statistics reads;
    std::uint64_t snapshots_taken = 0;
    std::uint64_t snapshots_failed = 0;
    std::uint64_t snapshots_sent = 0;
    std::uint64_t snapshots_installed = 0;
};

class StoreTotals {
 public:
    using TimePoint = std::chrono::steady_clock::time_point;

    // Returns the sums.
    StoreCounts update(const StoreSet& stores, TimePoint now);
    // The most that the updates of the last 15 minutes have found in one store.
    std::uint64_t recent_leader_changes() const;

 private:
    using Counters = std::array<std::uint64_t, sizeof(StoreCounts) / sizeof(std::uint64_t)>;
    struct Seen {
        Counters counters{};
        std::uint64_t leader_changes = 0;
        std::vector<std::pair<TimePoint, std::uint64_t>> recent_changes;
    };

    Counters sums_{};
    std::map<fsm::StoreId, Seen> seen_;
};

}  // namespace cairn::server
