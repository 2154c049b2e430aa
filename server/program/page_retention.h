// Lets the allocator keep freed pages for reuse, but only while memory is ample.
//
// A page that went back to the system costs a fault when it is used again, which more than doubles
// the CPU time of large lists. But other threads can't use a page that the allocator keeps, so near
// the budget every freed page must go back at once.
//
// It has a thread of its own: returning many pages takes a while, and must also happen while the
// Raft thread loads the data. A process has one. It does nothing with another allocator.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <thread>

#include "raft/base/descriptor.h"
#include "server/program/memory_plan.h"

namespace cairn::server {

class PageRetention {
 public:
    explicit PageRetention(const MemoryPlan& plan);

    // The allocator rounds a large value up by as much as half, and on reused pages that unused end
    // takes memory. So a shortage lasts until the compactor has moved such values to fresh pages.
    // Any thread may call these two.
    bool awaits_compaction() const { return awaits_compaction_; }
    void on_compacted() { awaits_compaction_ = false; }

 private:
    void run(const std::stop_token& stop);
    // Returns the time until the next check.
    std::chrono::milliseconds check();
    // Returns the memory that counts against the budget, or nullopt if /proc doesn't say.
    std::optional<std::uint64_t> used_bytes() const;

    const MemoryPlan plan_;
    const bool counts_address_space_;
    const Descriptor statm_;  // stays open, because clients can use up all descriptors
    bool keeps_pages_ = false;
    bool has_warned_ = false;
    std::atomic<bool> awaits_compaction_{false};
    std::jthread thread_;
};

}  // namespace cairn::server
