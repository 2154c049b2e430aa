// `cairn backup --follow`: keeps a directory seconds behind the cluster.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Waits for nodes that are down, however long. Ends at SIGTERM or SIGINT, when the directory can't
// be written, or when all nodes refuse for a reason that only an operator can remove. For the main
// thread, before others start; blocks. Returns the exit status.
int follow_backup(const Options& options, const Endpoints& endpoints);

}  // namespace cairn::client
