// Spells the new value of a setting as a person would type it in its place in the template.
// For one thread.
#pragma once

#include <cstddef>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// Returns the node for `value` in the place of `old`, which is null for a new setting. The node
// shares the unchanged parts of a list with `old`; `owner` gets the others. JSON that is nested
// deeper than `depth_max` is a string.
const DocumentNode& revise_value(Syntax syntax, const DocumentNode* old, const StoredValue& value,
                                 std::size_t depth_max, Document& owner);

}  // namespace cairn::client::exporting
