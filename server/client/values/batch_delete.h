// `cairn delete --prefix --batches`: deletes more values than one request can. For the main thread.
#pragma once

#include <string>

#include "server/client/session/session.h"

namespace cairn::client {

// Returns the exit status. After exit_done, there was a moment at which no name had the prefix.
// Prints how many values it deleted, also after a failure, and after SIGINT or SIGTERM, which it
// defers. Each step has the comment.
int delete_in_batches(const std::string& prefix, const std::string& comment, Session& session);

}  // namespace cairn::client
