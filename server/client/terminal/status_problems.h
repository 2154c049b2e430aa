// The lines of `cairn status` that say what is wrong. Pure functions, for any thread.
#pragma once

#include <string>
#include <vector>

#include "server/client/api/json.h"

namespace cairn::client {

struct StatusProblem {
    std::string text;          // safe for a terminal
    bool needs_action = true;  // false: it is intended, or passes without help
};

// `cluster` is from complete_view(), and can also have "stores".
std::vector<StatusProblem> status_problems(const Json& cluster);

// Returns the "usage" of all stores together, which is what the cluster's limit is for.
Json total_usage(const Json& cluster);

}  // namespace cairn::client
