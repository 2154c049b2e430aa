// `cairn backup --follow` and `--all-stores`: keep a directory seconds behind the cluster.
#pragma once

#include "server/backup/dependencies.h"
#include "server/client/session/session.h"

namespace cairn::client {

// With `follows`, waits for nodes that are down, however long. Ends at SIGTERM, SIGINT or SIGHUP,
// when the directory can't be written, or when all nodes refuse for a reason that only an operator
// can remove. For the main thread, before others start; blocks. Returns the exit status, or
// throws Failure.
int follow_backup(const server::FollowOptions& options, Session& session);

}  // namespace cairn::client
