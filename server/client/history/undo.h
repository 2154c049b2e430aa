// Takes back writes. For the main thread; blocks. Throws Failure and RequestFailure.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "server/client/session/session.h"
#include "server/client/values/plan_writer.h"
namespace cairn::client {

// Both ends are included.
struct IndexRange {
    std::uint64_t first = 0;
    std::uint64_t last = 0;
};

// Takes back the writes at these indexes, unless another write has changed one of their names
// since. `ranges` ascend, don't overlap and aren't empty. Returns the exit status.
int undo_writes(std::span<const IndexRange> ranges, const PlanOptions& options, Session& session);

// Finds the newest write of the value `name`, or in that folder; an empty name matches all values.
// Expiries don't count, and changes of locks in the folder count only if there are no others. It
// fails if it would pass over a temporary value that still exists and may not be a lock. Returns
// one change of that write.
Json find_last_write(const std::string& name, Session& session);

}  // namespace cairn::client
