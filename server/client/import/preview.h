// Finds what an import would do, with reads only. For the main thread; blocks.
#pragma once

#include <cstdint>

#include "server/client/import/plan.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"

namespace cairn::client::importing {

// With options.dry_run, prints a line for each value that would be created, replaced or kept.
// Returns by how many bytes the store would grow. Throws RequestFailure and Failure.
std::int64_t preview(const Plan& plan, const Options& options, Target& target, Tally& tally);

}  // namespace cairn::client::importing
