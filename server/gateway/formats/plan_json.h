// The requests and results of an undo, a revert, a copy, a rename and a sync, as JSON.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/plan/plan_call.h"

namespace cairn::server {

enum class PlanAction : std::uint8_t { undo, revert, copy, rename, sync };

// Sets all of the call but its idempotency key. `now_utc_ns` is for a moment that is a duration.
Result<plan::PlanCall> parse_plan_json(PlanAction action, std::string_view body,
                                       std::int64_t now_utc_ns);

// {"index"?,"to"?,"changes","skipped","conflicts"?,"unchanged","next"?,"steps"?,…}
void append_plan_json(const plan::PlanResult& result, bool is_dry_run, std::string& out);
// ,"conflicts":[…]
void append_conflicts_member(const plan::PlanResult& result, bool with_content, std::string& out);

}  // namespace cairn::server
