// Writes the values of an import, one transaction after the other. For the main thread; blocks.
#pragma once

#include <functional>
#include <vector>

#include "server/client/import/plan.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"

namespace cairn::client::importing {

// Divides the entries that count into transactions, for the import and for its preview.
// Counts the others in `tally`, and shows progress with `verb`.
void for_each_batch(const Plan& plan, const char* verb, Target& target, Tally& tally,
                    const std::function<void(std::vector<Entry>)>& sink);

// Whether write_plan() writes everything at once in a cluster of any version.
bool is_small(const Plan::Totals& totals);

// A value is set with its expiry and lease, or not at all. Throws RequestFailure and Failure;
// `tally` then has what was done before.
void write_plan(const Plan& plan, const ImportOptions& options, Target& target, Tally& tally,
                const InputReport& report);

}  // namespace cairn::client::importing
