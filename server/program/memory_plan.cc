#include "server/program/memory_plan.h"

#include <algorithm>

#include "fsm/idempotency.h"

namespace cairn::server {

MemoryPlan plan_memory(std::uint64_t memory_bytes, bool keeps_minutes) {
    // The program, its threads and its fixed buffers, and the parts that can't get smaller.
    constexpr std::uint64_t fixed_bytes = std::uint64_t{64} << 20U;
    constexpr std::uint64_t data_bytes_min = std::uint64_t{4} << 20U;
    MemoryPlan plan{.memory_bytes = memory_bytes,
                    .log_bytes = memory_bytes / 10,
                    .transit_bytes = memory_bytes / 16,
                    .client_bytes = memory_bytes / 6,
                    .holes_bytes = memory_bytes / 32};
    const std::uint64_t part_bytes = memory_bytes / 32;
    plan.limits = fsm::smallest_of(
        {}, {.data_bytes_max =
                 std::max((memory_bytes - std::min(memory_bytes, fixed_bytes)) / 5, data_bytes_min),
             .versions_bytes_max = part_bytes,
             .outcomes_max = part_bytes / fsm::outcome_overhead_bytes,
             .outcome_bytes_max = part_bytes});
    plan.history.bytes_max = std::min<std::uint64_t>(plan.history.bytes_max, part_bytes);
    if (keeps_minutes) {
        plan.history.recent_ns = std::int64_t{300} * 1'000'000'000;
        plan.history.recent_events_max = 1'000'000;  // a list in the past looks at all in one turn
        plan.history.recent_bytes_max = std::min(std::uint64_t{1} << 30U, part_bytes);
    }
    return plan;
}

}  // namespace cairn::server
