// Edits .env files and Java properties, which have one setting after the other. For one thread.
#pragma once

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

struct EnvQuoting {
    bool is_for_compose = false;       // other readers may get other values
    bool allows_placeholders = false;  // every $NAME of a value is one
};

// The values of `changes` are written as they are. Throws Failure for one that the format can't
// have as plain text. In a .env file, all common readers must agree on the text, unless
// `quoting` allows more.
void edit_lines(const ParsedFile& file, const Changes& changes, EnvQuoting quoting,
                TextEdits& edits);

}  // namespace cairn::client::exporting
