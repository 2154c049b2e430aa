// Makes the members of the stores follow those of the cluster.
//
// Plain functions for the Raft thread, to be called with each heartbeat. They keep nothing, so a
// change goes on after a crash. This node may lag behind in the metadata. So a store adds only
// members that it has never removed, and removes only those that the cluster has given up.
// A store forgets a removal only when it takes over a higher count of rejoins from the cluster, and
// a leader that knows a lower count changes nothing.
#pragma once

#include <optional>

#include "server/node/store_set.h"

namespace cairn::server {

// The configuration that a store gets next, if any. `cluster` is committed, and `leaving` is the
// catalog's leaving member. `progress` is the store's, on its leader.
std::optional<raft::Configuration> next_store_configuration(
    const raft::Configuration& store, const raft::Configuration& cluster, raft::NodeId leaving,
    std::span<const raft::Progress> progress);
// Returns the configuration of a new store. `cluster` isn't joint.
raft::Configuration first_store_configuration(const raft::Configuration& cluster,
                                              raft::NodeId leaving);

// Whether the catalog is as new as the last rejoin. Otherwise its leaving member may have returned.
bool has_applied_rejoins(const ClusterMetadata& metadata);
// Takes the next step in each store that this node leads.
void follow_members(StoreSet& stores, const ClusterMetadata& metadata, std::int64_t now_ns);
// Whether all stores have committed the member's removal, as far as this node knows.
bool has_left_stores(const StoreSet& stores, const ClusterMetadata& metadata, raft::NodeId member);

}  // namespace cairn::server
