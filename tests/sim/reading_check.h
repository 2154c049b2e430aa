// Checks the answer to a transaction that only reads. It has no entry in the log, so its results
// must be those of the state at the index where it was served.
#pragma once

#include <string_view>
#include <vector>

#include "server/store/backend.h"
#include "tests/sim/client_history.h"
#include "tests/sim/reference.h"

namespace cairn::sim {

// Returns what it found for each get, for the checker of linearizability. Throws Violation.
std::vector<HistoryOperation> check_reading(const Reference& reference, std::string_view command,
                                            const server::Write::Answer& answer, raft::Index index);

}  // namespace cairn::sim
