// Keeps an export for some Spring profiles from changing the settings of other profiles.
// For one thread. Both functions throw Failure.
#pragma once

#include "server/client/export/settings_text.h"

namespace cairn::client::exporting {

// Turns the changes of shared documents into additions to the documents that only the chosen
// profiles have. Changes that this can't express stay, and check_other_profiles() refuses them.
void move_to_own_documents(const ParsedFile& file, const Selection& selected, const Values& values,
                           const TextOptions& options, Changes& changes);

// Fails if the settings of a profile that isn't chosen differ between the two files.
void check_other_profiles(const ParsedFile& before, const ParsedFile& result,
                          const TextOptions& options);

}  // namespace cairn::client::exporting
