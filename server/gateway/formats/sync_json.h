// The values of a sync, from JSON. A pure function for any thread.
#pragma once

#include <optional>

#include <nlohmann/json_fwd.hpp>

#include "server/plan/plan.h"
#include "server/service/problem.h"

namespace cairn::server {

// Moves the members of `object`, which parse_json_body() has read with ValuePlace::settings, into
// `values`.
std::optional<Problem> take_sync_values(nlohmann::json& object, bool has_base64_names,
                                        plan::Sync::Values& values);

}  // namespace cairn::server
