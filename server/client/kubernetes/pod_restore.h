// Carries out the decisions of bootstrap.h on the last pod. For the main thread; blocks.
#pragma once

#include <string>

#include "server/base/address.h"
#include "server/client/session/session.h"
#include "server/settings/initial_cluster.h"
#include "server/tools/restore_command.h"

namespace cairn::client {

struct PodRestoreOptions {
    server::RestoreOptions restore;
    server::Address raft;  // of this pod
    server::InitialCluster initial;
    std::string moment;  // the text of `restore.to`
    std::string installation;
};

// The session's endpoints are all pods, and end with this one. Returns the exit status, or
// throws Failure.
int restore_on_pod(const PodRestoreOptions& options, Session& session);

}  // namespace cairn::client
