// Edits .env files and Java properties, which have one setting after the other. For one thread.
#pragma once

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// The values of `changes` are written as they are. Throws Failure for one that the format can't
// have as plain text. In a .env file, all common readers must agree on the text, unless
// `quotes_for_compose` is set.
void edit_lines(const ParsedFile& file, const Changes& changes, bool quotes_for_compose,
                TextEdits& edits);

}  // namespace cairn::client::exporting
