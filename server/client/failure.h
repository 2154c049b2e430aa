// Reports a request that has failed. For the main thread. Each function returns the exit status.
#pragma once

#include <string>

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Prints `reason` to standard error, and with --json the node's error to standard output.
int fail(const Options& options, const Asked& asked, const std::string& reason);
// With the reason of the verdict.
int fail(const Options& options, const Asked& asked);

// For a successful response that makes no sense.
int foreign_answer(const Asked& asked);

}  // namespace cairn::client
