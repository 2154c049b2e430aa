// Finds the values that a cluster would refuse, without changing it. For the main thread; blocks.
#pragma once

#include "server/client/import/plan.h"
#include "server/client/import/target.h"

namespace cairn::client::importing {

// Reports values that are too large, and names that the token may not write. Returns the body of
// the response that refused them. Throws RequestFailure.
std::string check_with_cluster(const Plan& plan, Target& target, Report& report);

}  // namespace cairn::client::importing
