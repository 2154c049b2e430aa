// An undo, a revert, a copy, a rename or a sync that a client has asked this node for: it reads the
// state of one moment, plans, and writes one transaction with conditions.
//
// For the gateway thread. It makes several calls with the context, and leaves the receipt of the
// whole request there. If nothing was written, the front end must still settle that. The memory for
// the result and its response is left in the context's room.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "server/base/moment.h"
#include "server/plan/plan.h"
#include "server/service/service.h"

namespace cairn::plan {

struct PlanCall {
    Request request;
    std::optional<server::Moment> to = {};  // for Revert::to
    bool is_dry_run = false;
    std::optional<Index> planned_at = {};
    // Its fingerprint is set, and covers all of the above.
    server::Guard guard = {};
};

struct PlanResult {
    // The transaction's, or in a dry run the plan's moment. 0: there was nothing to write.
    Index index = 0;
    std::optional<Index> to = {};  // of a revert
    // Only a dry run has their content. Otherwise, conflicts mean that nothing was written.
    std::vector<Item> items = {};
    Summary summary = {};
    bool has_conflicts = false;
    // On the first page of a dry run: what the whole plan would get for rights, a quota or its
    // size.
    std::optional<server::Problem> refusal = {};
    bool is_truncated = false;       // items are missing, and there is no next page
    std::size_t response_bytes = 0;  // the items take at most this much as JSON
};

server::Awaitable<server::Result<PlanResult>> call_plan(server::Service& service,
                                                        server::Context& context, PlanCall call);

}  // namespace cairn::plan
