// Turns the files or settings of a sync into requests for the node. For one thread.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "fsm/marks.h"
#include "server/client/plans/plan_request.h"

namespace cairn::client {

struct SyncedValue {
    const std::string* bytes = nullptr;  // null: the folder has the name, and the files don't
    fsm::ValueType type = fsm::ValueType::unknown;
};

// By the rest of the name after the prefix.
using SyncedValues = std::map<std::string, SyncedValue>;

// `candidates` are the names that aren't stored as the files have them. `all` has these and every
// file. With `prunes`, the node may delete any other value of the folder. The arguments must
// outlive the result.
PlanRequest sync_request(const std::string& prefix, const SyncedValues& candidates,
                         const SyncedValues& all, bool prunes);

}  // namespace cairn::client
