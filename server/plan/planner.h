// Plans an undo, a revert, a copy, a rename or a sync. It is the only place with their rules.
//
// It has no I/O and no clock, and runs on any thread, one at a time. Arguments by reference must
// outlive a procedure. An exception of Reads or of the sink reaches the code that has resumed the
// procedure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/plan/plan.h"
#include "server/plan/reads.h"

namespace cairn::plan {

// Takes the items in the order of their names. Returns false to end the page with this one.
using Sink = std::function<bool(Item)>;

struct Planning {
    Reads& reads;
    Index index = 0;          // the moment of the plan
    std::int64_t now_ns = 0;  // for the time that values have left
    // An undo holds all names that its moves connect, and fails with Reason::too_many_changes
    // beyond the limit. Otherwise, a plan holds only a few pages.
    std::size_t held_bytes_max = SIZE_MAX;
    std::size_t held_bytes = 0;
};

// Returns why no state allows the request.
std::optional<Problem> check(const Request& request);

// The request must have passed check(). It fails with Reason::no_such_value if there is nothing to
// plan for or a whole plan lacks one of Request::names, and with Reason::not_permitted if the
// caller can read only a part of an undone write.
Procedure<Result<Summary>> make_plan(const Request& request, Planning& planning, const Sink& sink);

// Returns the folders whose values a plan depends on, also if it has no item for them. With
// `lacks_items`, the caller hasn't kept all of its items.
std::vector<std::string> folders_read_by(const Request& request, bool lacks_items);

// Returns a change after the plan's moment, and up to `until`, that outdates the plan. `names` are
// those of its items and their sources, except for skipped locks and leases.
Procedure<Result<std::optional<Change>>> find_outdating_change(
    const Request& request, const Planning& planning, const Names& names,
    const std::vector<std::string>& folders, Index until);

// The problem for a plan beyond a limit, which `sentence` names. It adds the command that carries
// the request out in steps.
Problem too_many_changes(const Request& request, std::string_view sentence);

}  // namespace cairn::plan
