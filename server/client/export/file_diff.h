// Shows people what an export would change in a file of settings. For the main thread.
#pragma once

#include <string>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// The settings whose stored names promise a secret. Their names in the file may not, as with
// STRIPEKEY for stripeKey, or a value from --defaults secrets/.
using SecretNames = std::set<std::string>;

// Returns a line_diff() without the secrets of either file, also in the unchanged lines.
std::string file_diff(const ParsedFile& before, const ParsedFile& after, const std::string& prefix,
                      const SecretNames& known);

}  // namespace cairn::client::exporting
