#include "server/program/memory_plan.h"

#include <algorithm>

#include "fsm/idempotency.h"

namespace cairn::server {

MemoryPlan plan_memory(std::uint64_t memory_bytes) {
    constexpr std::uint64_t mib = std::uint64_t{1} << 20U;
    const std::uint64_t part_bytes = memory_bytes / 32;
    MemoryPlan plan{.memory_bytes = memory_bytes,
                    .log_bytes = memory_bytes / 10,
                    .transit_bytes = 2 * part_bytes,
                    .range_bytes = 2 * part_bytes,
                    .client_bytes = 12 * mib + memory_bytes / 8,
                    .holes_bytes = part_bytes / 2};
    // The program and the parts that can't get smaller weigh more on a small machine: this is a
    // third of 256 MiB, and half of 1.5 GiB.
    const std::uint64_t data_bytes = (memory_bytes - std::min(memory_bytes, 96 * mib)) * 8 / 15;
    plan.limits = fsm::smallest_of(
        {}, {.data_bytes_max = std::clamp(data_bytes, memory_bytes / 10, memory_bytes / 2),
             .versions_bytes_max = part_bytes,
             .outcomes_max = part_bytes / fsm::outcome_overhead_bytes,
             .outcome_bytes_max = part_bytes});
    plan.history.bytes_max = std::min<std::uint64_t>(plan.history.bytes_max, part_bytes);
    const std::uint64_t reserve_bytes = std::clamp(memory_bytes / 3, 256 * mib, 1024 * mib);
    plan.ample_bytes = memory_bytes - std::min(memory_bytes, reserve_bytes);
    return plan;
}

}  // namespace cairn::server
