// How a node divides the memory that it may use. No part grows beyond what a large machine needs,
// except the data. Plain values, for any thread.
//
// The allocator rounds a value up by about a quarter at worst, so the data can need five eighths of
// the memory. The other parts together could exceed the rest, but only a few are full at a time.
// Connections borrow what the data doesn't use (PoolLimits::data_bytes_max).
#pragma once

#include <cstdint>

#include "fsm/history/history.h"
#include "fsm/limits.h"

namespace cairn::server {

struct MemoryPlan {
    std::uint64_t memory_bytes = 0;  // the total
    fsm::Limits limits;
    fsm::HistoryOptions history;
    std::uint64_t log_bytes = 0;      // entries, and values kept for a snapshot (admission.h)
    std::uint64_t transit_bytes = 0;  // writes, replies and messages on their way between nodes
    std::uint64_t range_bytes = 0;    // unfinished reads of the etcd API (etcd_reads.h)
    std::uint64_t client_bytes = 0;   // connections, streams, requests and responses
    std::uint64_t holes_bytes = 0;    // gaps between values before compaction (heap_compactor.h)
    std::uint64_t ample_bytes = 0;    // a smaller process keeps freed pages (page_retention.h)
};

MemoryPlan plan_memory(std::uint64_t memory_bytes);

}  // namespace cairn::server
