#include "server/node/peers/node_peers.h"

#include <utility>

namespace cairn::server {

NodePeers::NodePeers(const NodeContext& node, std::int64_t now_ns)
    : links(node.transport, node.metadata.self(), now_ns),
      quiescence(node),
      heartbeat(node, quiescence),
      balancer(node, heartbeat, links),
      node_(node) {}

void NodePeers::on_receiving(raft::NodeId peer, bool has_entries) {
    receiving_[peer] = receiving_[peer] || has_entries;
}

void NodePeers::tick(std::int64_t now_ns) {
    for (const auto& [peer, has_entries] : std::exchange(receiving_, {})) {
        quiescence.on_receiving(peer);
        for (const auto& [id, store] : node_.stores.awake()) {
            // A leader that has stepped down must not be kept because it leads another store.
            store->replica()->on_receiving(peer, has_entries && store->disowned_by != peer, now_ns);
        }
    }
}

}  // namespace cairn::server
