// Tells a dry run whether transactions would exceed a quota. Nodes can't be asked that, because
// they check quotas only for writes that they then apply.
//
// For the main thread; blocks.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

struct Growth {
    std::string name;
    std::int64_t bytes = 0;  // as quotas count them; negative if the value shrinks
};

// Returns the exit status, after reporting a quota that one of the transactions would exceed.
int forecast_quotas(const Options& options, Endpoints& endpoints,
                    std::span<const std::vector<Growth>> transactions);

}  // namespace cairn::client
