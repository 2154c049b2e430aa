// Compares the tree that an export must have with the one that its text gives. Pure.
#pragma once

#include <set>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// Whether programs read the same values, types and order from both. In TOML, the syntax decides
// where tables go. With `other_texts`, strings may differ, and it gets those of `wanted` that do.
bool have_same_meaning(Syntax syntax, const DocumentNode& wanted, const DocumentNode& found,
                       std::set<const DocumentNode*>* other_texts = nullptr);

}  // namespace cairn::client::exporting
