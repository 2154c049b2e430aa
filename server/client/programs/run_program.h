// `cairn run`: runs a command with the values under a prefix as environment variables.
//
// For the main thread, before others start; blocks. Without --restart, the command replaces this
// process. Returns the exit status of the command, or 125 if it wasn't started.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

int run_program(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
