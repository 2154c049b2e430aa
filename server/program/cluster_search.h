// Carries out the steps of server/lifecycle/lifecycle.h with sockets, while the node is no member.
//
// Blocks the main thread before the node is built, for as long as it takes. The node writes nothing
// and takes no part in Raft. It reads its token and its CA again when their files change.
#pragma once

#include <functional>

#include "server/lifecycle/lifecycle.h"
#include "server/program/standby.h"
#include "server/settings/options.h"

namespace cairn::server {

// Begins with `step`, and returns one that runs or exits. `between_steps` is called at least every
// few seconds.
LifeStep search_cluster(const ServeOptions& options, const StandbyOptions& network, Lifecycle& life,
                        LifeStep step, const std::function<void()>& between_steps);

}  // namespace cairn::server
