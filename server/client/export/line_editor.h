// Edits .env files and Java properties, which have one setting after the other. For one thread.
#pragma once

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// The values of `changes` are written as they are. Throws Failure for one that the format can't
// have as plain text.
void edit_lines(const ParsedFile& file, const Changes& changes, TextEdits& edits);

}  // namespace cairn::client::exporting
