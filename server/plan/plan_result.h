// What a client gets for an undo, a revert, a copy, a rename or a sync. Plain values.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "server/plan/plan.h"
#include "server/service/problem.h"

namespace cairn::plan {

struct PlanResult {
    // The transaction's, or in a dry run the plan's moment. 0: there was nothing to write.
    Index index = 0;
    std::optional<Index> to = {};  // of a revert
    // Only a dry run has their content. Otherwise, conflicts mean that nothing was written.
    std::vector<Item> items = {};
    Summary summary = {};
    bool has_conflicts = false;
    // On the first page of a dry run: what the whole plan would get for rights, a quota or its
    // size. With steps, it is on the page that shows the cause.
    std::optional<server::Problem> refusal = {};
    bool is_truncated = false;       // items are missing, and there is no next page
    std::size_t response_bytes = 0;  // the items take at most this much as JSON
    // The rest is only for a call with steps.
    std::string steps = {};     // for the next call; empty: the plan is applied
    bool needs_steps = false;   // the pages so far exceed one transaction
    bool is_read_only = false;  // the caller may make none of their changes
};

}  // namespace cairn::plan
