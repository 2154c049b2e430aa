// Refuses an export that is right for Cairn, but that the file's other readers would get wrong.
// For one thread. Each check throws Failure.
#pragma once

#include <string>

#include "server/client/export/settings_text.h"

namespace cairn::client::exporting {

// In a file of Docker Compose, a value may only have the variables that its setting has in
// `before`, which can be null.
void check_compose_variables(const std::string& path, const ParsedFile* before,
                             const Values& values, const TextOptions& options);

// python-dotenv can take a closing quote after a backslash for an escape, and read on to the next
// quote. The edit of a .env file must not add such a pair.
void check_closing_quotes(const ParsedFile& before, const ParsedFile& result,
                          const TextOptions& options);

// Programs expect dots in the keys of properties. A new key may have a slash only if a key of
// `before` has one.
void check_property_keys(const ParsedFile& before, const Values& added, const TextOptions& options);

bool has_slash(const Entry& entry);

}  // namespace cairn::client::exporting
