// Decides what a table with merge keys must say itself, once the tables that it merges have
// changed. For one thread.
#pragma once

#include <map>

#include "server/client/export/tree_editor.h"

namespace cairn::client::exporting {

// The content after the edit of each anchor that is still in the text, by its old node.
using Anchors = std::map<const DocumentNode*, const DocumentNode*>;

// Like pair_members(), for the members that `old` has in the text. A merged value that differs gets
// a key of its own. That would reorder the JSON of a list, so there the merged table changes
// instead. `owner` gets the new nodes.
MemberPairs pair_written_members(const DocumentNode& old, const DocumentNode& wanted,
                                 const Anchors& anchors, bool is_in_list, Document& owner);

}  // namespace cairn::client::exporting
