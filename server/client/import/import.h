// `cairn import`: checks a whole file, and then sets its values.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Reads the file options.value, or standard input, and replaces options.stripped_prefix in each
// name by options.name. For the main thread; blocks. Returns the exit status.
int import_values(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
