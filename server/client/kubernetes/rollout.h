// Whether a StatefulSet can be changed without losing the majority. Pure functions, any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/client/api/json.h"

namespace cairn::client {

// The pods that a release will have. A pod's number is its node's id.
struct PodRange {
    std::string domain;  // the common suffix of their host names
    std::uint64_t first_id = 1;
    std::uint64_t replicas = 0;
};

struct RolloutMember {
    std::uint64_t id = 0;
    bool is_pod = false;  // it belongs to this release; others are never stopped or removed
    bool leaves = false;
    bool votes = false;
    bool is_reachable = false;
    bool is_healthy = false;  // a ready voter that has caught up
};

using RolloutMembers = std::vector<RolloutMember>;

// `view` is from complete_view().
RolloutMembers rollout_members(const Json& view, const PodRange& pods);

// Both return why the step is unsafe, in sentences; none if it is safe.
std::optional<std::string> objection_to_removal(const RolloutMembers& members);
std::optional<std::string> objection_to_restart(RolloutMembers members);

}  // namespace cairn::client
