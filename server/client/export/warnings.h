// Warns about an export that is right for Cairn, but may not mean to its readers what the user
// wants. For the main thread; prints.
#pragma once

#include <set>
#include <string>

#include "server/client/export/settings_text.h"
#include "server/client/export/tree_builder.h"

namespace cairn::client::exporting {

void warn_of_doubtful_keys(const TreeBuilder& builder, bool has_template);

// Names the changed settings that Spring also gives to other profiles than the chosen ones.
void warn_of_other_profiles(const ParsedFile& before, const ParsedFile& result,
                            const TextOptions& options);

// For a file of Docker Compose, names the values that add a variable. `before` can be null.
void warn_of_compose_variables(const std::string& path, const ParsedFile* before,
                               const Values& values, const TextOptions& options);

void warn_of_dotenv_parsers(const ParsedFile& before, const ParsedFile& result);
void warn_of_slashes(const Values& added, const TextOptions& options);

}  // namespace cairn::client::exporting
