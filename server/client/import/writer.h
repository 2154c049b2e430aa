// Writes the values of an import, one transaction after the other. For the main thread; blocks.
#pragma once

#include "server/client/import/plan.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"

namespace cairn::client::importing {

// Whether write_plan() writes everything at once.
bool is_one_transaction(const Plan::Totals& totals);

// A value is set with its expiry and lease, or not at all. Throws RequestFailure and Failure;
// `tally` then has what was done before.
void write_plan(const Plan& plan, bool replaces, Target& target, Tally& tally,
                const Report& report);

}  // namespace cairn::client::importing
