// Finds what an import would do, with reads only. For the main thread; blocks.
#pragma once

#include "server/client/import/import.h"
#include "server/client/import/plan.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"
#include "server/client/values/quota_forecast.h"

namespace cairn::client::importing {

// With options.dry_run, prints a line for each value that would be created, replaced or kept.
// Adds the transactions to `forecast`. Throws RequestFailure and Failure.
void preview(const Plan& plan, const ImportOptions& options, QuotaForecast& forecast,
             Target& target, Tally& tally);

}  // namespace cairn::client::importing
