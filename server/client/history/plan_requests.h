// Requests for /v1/undo, /v1/revert, /v1/copy and /v1/rename, for call(). For any thread.
//
// The plan::Request must outlive the call. It has no `names`, and doesn't restore TTLs or prune.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/client/api/call.h"
#include "server/client/api/value_requests.h"
#include "server/plan/plan.h"

namespace cairn::client {

struct PlanPage {
    std::uint64_t index = 0;  // the moment of the plan
    std::size_t unchanged_count = 0;
    std::optional<std::string> next;  // none on the last page
    Json all;                         // for items_of()

    bool read(Json json);
};

// One page of a dry run.
struct PreviewPlan {
    using Result = PlanPage;
    static constexpr Repeat repeat = Repeat::harmless;
    const plan::Request& request;
    std::uint64_t planned_at = 0;  // for later pages: the index of the first
    std::optional<std::string> after = {};

    server::HttpQuestion http() const;
};

struct ApplyPlan {
    using Result = CommitResult;
    static constexpr Repeat repeat = Repeat::keyed;
    const plan::Request& request;
    std::uint64_t planned_at = 0;
    std::string comment = {};
    std::string idempotency_key = {};

    server::HttpQuestion http() const;
};

// Whether the node has done nothing, because the plan is too large for it.
bool is_beyond_node(const Asked& asked);

}  // namespace cairn::client
