// `cairn watch --prefix --exec --per-transaction`. For the main thread; blocks.
#pragma once

#include "server/client/processes/child_process.h"
#include "server/client/processes/exec.h"
#include "server/client/session/session.h"

namespace cairn::client {

// Runs the command of `child` until a signal, --count or a failure ends that. Returns the exit
// status.
int exec_transactions(const ExecOptions& options, const Session& session, ChildProcess& child);

}  // namespace cairn::client
