// `cairn import`: sets the values that `cairn export` wrote, from standard input.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// A value is set with its expiry and lease, or not at all. For the main thread; blocks. Returns the
// exit status.
int import_values(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
