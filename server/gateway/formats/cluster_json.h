// The status of the cluster as JSON.
//
// For any thread.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "server/store/queries.h"

namespace cairn::server {

// The body of GET /v1/cluster. Facts that aren't known are left out.
nlohmann::ordered_json cluster_json(const ClusterStatus& status);

}  // namespace cairn::server
