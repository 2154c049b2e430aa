// Finds what an import would do, with reads only. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "server/client/import/import.h"
#include "server/client/import/plan.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"

namespace cairn::client::importing {

struct Excess {
    Quota quota;
    std::uint64_t needed_bytes = 0;  // the most after any transaction, with what is there now
};

// With options.dry_run, prints a line for each value that would be created, replaced or kept.
// Returns the first of `quotas` that would be exceeded. Throws RequestFailure and Failure.
std::optional<Excess> preview(const Plan& plan, const ImportOptions& options,
                              const std::vector<Quota>& quotas, Target& target, Tally& tally);

}  // namespace cairn::client::importing
