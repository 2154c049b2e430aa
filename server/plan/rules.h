// Which values a plan leaves alone. Internal to the planner. Pure functions for any thread.
//
// The store doesn't mark locks. An undo and a revert leave out everything that could be one, and a
// copy everything that looks like one.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/plan/plan.h"

namespace cairn::plan {

struct Omission {
    Item::Reason reason = Item::Reason::temporary;
    std::string_view detail;  // as in an Item
};

// Whether both are missing, or have the same bytes and lease, and both or neither have a TTL.
bool has_same_content(const std::optional<Value>& a, const std::optional<Value>& b);
// Whether they expire at about the same time, or never.
bool has_same_expiry(const Value& a, const Value& b);

// Returns why the name, which has `now`, can't get its earlier value `then` again.
std::optional<Omission> restore_omission(std::string_view name, const std::optional<Value>& now,
                                         const std::optional<Value>& then);
// Returns why the name can be neither a source nor a target.
std::optional<Omission> copy_omission(std::string_view name, const std::optional<Value>& value,
                                      std::int64_t now_ns);

}  // namespace cairn::plan
