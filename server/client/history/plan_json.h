// Reads the JSON of values, changes and dry runs into the planner's types. Pure functions, any
// thread. A member that is missing or has another type is read as nothing.
#pragma once

#include <optional>
#include <vector>

#include "server/client/api/json.h"
#include "server/plan/plan.h"

namespace cairn::client {

plan::Value plan_value_of(const Json& value);

// An entry of /v1/changes, without its values.
plan::Change write_of(const Json& change);
// The same with its values.
plan::Change change_of(const Json& change);

// The items on a page of a dry run, by name. Returns none if the page is malformed.
std::optional<std::vector<plan::Item>> items_of(const Json& page, bool is_rename);

}  // namespace cairn::client
