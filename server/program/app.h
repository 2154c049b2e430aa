// `cairn serve`: builds a node from its options, runs it and shuts it down.
//
// SIGTERM and SIGINT hand over leadership, finish requests and close connections. A second signal
// ends the process at once.
#pragma once

#include "server/settings/options.h"

namespace cairn::server {

// Runs on the main thread, which becomes the Raft thread. Returns the exit status: 0 after a normal
// shutdown, 2 if the options don't fit the data directory or this machine's addresses, 1 if
// something else prevents the start. The reason is one line on stderr.
int serve(ServeOptions options);

}  // namespace cairn::server
