// Carries out an undo, a revert, a copy or a rename: it prints the plan, writes it, and prints the
// summary. The node plans and writes if it can, and otherwise this process does.
//
// For the main thread; blocks. Throws Failure and RequestFailure.
#pragma once

#include "server/client/session/session.h"
#include "server/client/values/plan_writer.h"
#include "server/plan/plan.h"

namespace cairn::client {

// Returns the exit status.
int run_plan(const plan::Request& request, const PlanOptions& options, Session& session);

}  // namespace cairn::client
