// Keeps the figures of the dashboard's charts for the last 15 minutes, in bounded memory.
//
// It has no I/O and no clock, and belongs to one thread. Times are steady, so they include pauses.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <vector>

#include "fsm/stores/catalog.h"
#include "raft/base/statistics.h"
#include "raft/core/types.h"

namespace cairn::server {

class MetricsHistory {
 public:
    static constexpr std::int64_t interval_ns = 5'000'000'000;
    static constexpr std::int64_t kept_ns = 180 * interval_ns;
    static constexpr std::size_t bytes_max = 100'000;

    // The counters start at 0 with each replica of the store, and may wrap.
    struct StoreCounters {
        std::uint32_t writes = 0;  // that succeeded
        std::uint32_t failed_writes = 0;
        std::uint32_t reads = 0;  // that succeeded
        std::uint32_t failed_reads = 0;
    };

    struct StoreReading {
        fsm::StoreId id = 0;
        StoreCounters counters;
        bool is_leader = false;
        bool is_quiescent = false;
    };

    // The committed entries that a member lacks in a store. A follower only knows its own.
    struct MemberLag {
        static constexpr std::uint32_t unknown = std::numeric_limits<std::uint32_t>::max();

        fsm::StoreId store = 0;
        raft::NodeId member = 0;
        std::uint32_t entries = 0;
    };

    // The state of a node at one moment.
    struct Reading {
        std::int64_t steady_ns = 0;
        std::vector<StoreReading> stores;  // sorted by id
        std::vector<MemberLag> lags;       // sorted by store and member; none is 0
        raft::DurationFigures commit;      // the sum of `stores`
        raft::DurationFigures write;       // likewise
        raft::DurationFigures disk;
        std::uint64_t streams = 0;
        std::uint64_t memory_bytes = 0;  // 0: unknown
    };

    // What the node did between two readings. A latency is NaN if nothing was measured.
    struct NodeSample {
        std::int64_t begin_ns = 0;
        std::int64_t end_ns = 0;
        std::uint64_t memory_bytes = 0;
        std::uint32_t streams = 0;
        std::uint32_t writes = 0;
        std::uint32_t reads = 0;
        std::uint32_t failures = 0;
        float commit_p50_s = 0;
        float commit_p99_s = 0;
        float write_p50_s = 0;
        float write_p99_s = 0;
        float disk_p99_s = 0;
    };

    // If many stores were busy, the rates are averages over up to five minutes, and the lags are
    // the largest of that time.
    struct StoreSample {
        double writes_per_s = 0;  // also those that failed
        double reads_per_s = 0;
        bool is_quiescent = true;
        bool is_leader = false;  // false while it is quiescent
        std::vector<MemberLag> lags;
    };

    struct Sample {
        NodeSample node;
        std::optional<StoreSample> store;  // none: the node has no record of it for this time
    };

    MetricsHistory();

    bool is_due(std::int64_t steady_ns) const {
        return !last_ns_ || steady_ns - *last_ns_ >= interval_ns;
    }
    // Call it if is_due(). The first reading is only the baseline of the next.
    void add(const Reading& reading);
    // Returns the samples, oldest first, each with the part of `store`.
    std::vector<Sample> samples(fsm::StoreId store) const;
    // The memory that this object uses, with an allowance for the allocator's rounding.
    std::size_t bytes() const;

 private:
    struct KnownStore {
        fsm::StoreId id = 0;
        std::int64_t since_ns = 0;
        StoreCounters counters;  // at the last reading
    };
    // The bit-fields make it a third smaller. An id is a log index, and so far below 2^62.
    struct StoreActivity {
        fsm::StoreId id : 62 = 0;
        bool is_leader : 1 = false;
        bool is_quiescent : 1 = false;
        std::uint32_t writes = 0;
        std::uint32_t reads = 0;
    };
    // The stores' part of one or more samples. It leaves out quiescent stores without requests.
    struct Period {
        std::int64_t begin_ns = 0;
        std::int64_t end_ns = 0;
        std::vector<StoreActivity> stores;
        std::vector<MemberLag> lags;
    };

    bool count_requests(const Reading& reading, NodeSample& sample, Period& period);
    void shrink_periods();
    static Period merged(const Period& earlier, const Period& later);
    static StoreSample sample_of(const Period& period, fsm::StoreId store);

    std::optional<std::int64_t> last_ns_;
    raft::DurationFigures last_commit_;
    raft::DurationFigures last_write_;
    raft::DurationFigures last_disk_;
    std::vector<KnownStore> known_;  // sorted by id
    std::vector<NodeSample> samples_;
    std::vector<Period> periods_;
};

}  // namespace cairn::server
