// --rejoin: finds the cluster of a node without usable data, and asks it to take the node back.
//
// Blocks the main thread before the node is built, for as long as it takes. The node writes nothing
// and takes no part in Raft until the cluster has committed that it is a learner with a new disk
// id.
#pragma once

#include <optional>

#include "server/program/node_data.h"
#include "server/program/standby.h"

namespace cairn::server {

// Gives `directory` its new identity. Leaves it empty if this node is to create the cluster: all
// initial members are running and empty, and there was no sign of an existing cluster.
std::optional<StartRefusal> rejoin_cluster(const ServeOptions& options,
                                           const StandbyOptions& network,
                                           raft::DataDirectory& directory);

// Idles until a signal ends the process. If the node exited, its supervisor would restart it, which
// would undo the removal. Returns only if it can't listen.
StartRefusal stay_removed(const StandbyOptions& network);

}  // namespace cairn::server
