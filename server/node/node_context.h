// What all parts of a node work with. NodeHost owns it, on the Raft thread.
#pragma once

#include "server/node/store_set.h"

namespace cairn::server {

// It outlives the parts, and so does all that it refers to.
struct NodeContext : NodeSurroundings {
    const NodeOptions& options;
    NodeState& state;
    StoreSet& stores;
    ClusterMetadata& metadata;
};

}  // namespace cairn::server
