// Runs the planner in this process, with ordinary reads, which every node with a history serves.
//
// For the main thread; blocks. Throws Failure and RequestFailure.
#pragma once

#include "server/client/session/session.h"
#include "server/plan/planner.h"

namespace cairn::client {

// Plans for that moment, or with 0 for the present. A problem in the result is the planner's own; a
// node's error is thrown.
plan::Result<plan::Summary> make_local_plan(const plan::Request& request, std::uint64_t planned_at,
                                            const plan::Sink& sink, Session& session);

}  // namespace cairn::client
