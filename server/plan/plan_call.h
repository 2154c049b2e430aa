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

#include "fsm/transaction.h"
#include "server/base/moment.h"
#include "server/plan/plan_result.h"
#include "server/plan/steps.h"
#include "server/service/service.h"

namespace cairn::plan {

struct PlanCall {
    Request request;
    std::optional<server::Moment> to = {};  // for Revert::to
    bool is_dry_run = false;
    std::optional<Index> planned_at = {};
    std::optional<Steps> steps = {};
    std::size_t step_changes_max = fsm::transaction_operations_max;
    // Its fingerprint is set, and covers all of the above.
    server::Guard guard = {};
};

server::Awaitable<server::Result<PlanResult>> call_plan(server::Service& service,
                                                        server::Context& context, PlanCall call);

}  // namespace cairn::plan
