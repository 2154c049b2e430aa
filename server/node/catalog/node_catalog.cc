#include "server/node/catalog/node_catalog.h"

namespace cairn::server {

NodeCatalog::NodeCatalog(StoreSet& stores, ClusterMetadata& metadata, StoreHealth& health,
                         NodePeers& peers, const HistorySpace& history_space,
                         Procedures& procedures, const NodeOptions& options,
                         const NodeSurroundings& node, NodeState& state)
    : client(stores, metadata, peers.heartbeat, health, procedures),
      parts{stores, metadata, health, client, procedures},
      access(parts, peers.heartbeat, node.clock),
      admin(parts),
      uploads(options, node.runner, history_space, node.request_turn),
      creator(parts, uploads, history_space, peers.links, node.runner, options, state, node.clock),
      eraser(stores, procedures, uploads, options, node, state) {}

}  // namespace cairn::server
