// Hints for a valid command that probably isn't what its user meant, such as `cairn get app/`.
//
// For the main thread. No hint changes the output or the exit status of a command.
#pragma once

#include <string>

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// A sentence to append to the error of a command whose name doesn't exist, or an empty string. It
// only looks at the name.
std::string missing_name_hint(const Options& options);

// The same, but if a person reads standard error, it may ask the node once or twice what exists.
std::string missing_name_hint(const Options& options, Endpoints& endpoints);

// Before a command runs, and only if a person reads standard error.
void warn_of_slips(const Options& options);

}  // namespace cairn::client
