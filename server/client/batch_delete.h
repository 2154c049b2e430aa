// `cairn delete --prefix --batches`: deletes more values than one request can. For the main thread.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Returns the exit status. After exit_done, there was a moment at which no name had the prefix.
// Prints how many values it deleted, also after a failure, and after SIGINT or SIGTERM, which it
// defers. With --dry-run, it only calls preview_delete().
int delete_in_batches(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
