// `cairn watch --exec`: runs a shell command for each value, one after the other.
//
// What a run leaves in the background goes on until the watch ends.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// For the main thread; blocks. Returns the exit status, unless a signal ends the process.
int watch_and_exec(const Options& options, const Endpoints& endpoints);

}  // namespace cairn::client
