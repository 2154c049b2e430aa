// Carries out an undo, a revert, a copy or a rename: it prints the plan, has the node write it, and
// gives the advice that fits the command.
//
// For the main thread; blocks. These return the exit status, or throw Failure and RequestFailure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "server/client/plans/plan_options.h"
#include "server/client/session/session.h"

namespace cairn::client {

// Both ends are included.
struct IndexRange {
    std::uint64_t first = 0;
    std::uint64_t last = 0;
};

struct UndoAction {
    std::vector<IndexRange> ranges;  // at least one; they ascend
    bool skips_conflicts = false;
};

// It has a prefix, a name or both.
struct RevertAction {
    std::optional<std::string> prefix;  // empty: all values
    std::optional<std::string> name;
    std::uint64_t to = 0;
};

// `from` and `to` are two names, or two folders with their slashes.
struct CopyAction {
    bool is_folder() const { return from.ends_with('/'); }

    std::string from;
    std::string to;
    bool is_rename = false;
    bool overwrites = false;
    bool prunes = false;
};

using PlanAction = std::variant<UndoAction, RevertAction, CopyAction>;

int run_plan(const PlanAction& action, bool restores_ttls, const PlanOptions& options,
             Session& session);

}  // namespace cairn::client
