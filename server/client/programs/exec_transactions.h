// `cairn watch --prefix --exec --per-transaction`. For the main thread; blocks.
#pragma once

#include "server/client/child_process.h"
#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Runs the command of `child` until a signal, --count or a failure ends that. Returns the exit
// status.
int exec_transactions(const Options& options, const Endpoints& endpoints, ChildProcess& child);

}  // namespace cairn::client
