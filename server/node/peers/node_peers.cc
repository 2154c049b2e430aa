#include "server/node/peers/node_peers.h"

#include <utility>

namespace cairn::server {

NodePeers::NodePeers(StoreSet& stores, const ClusterMetadata& metadata, const NodeOptions& options,
                     const NodeSurroundings& node, NodeState& state, std::int64_t now_ns)
    : links(node.transport, metadata.core().id(), now_ns),
      quiescence(stores, metadata, state, node.view, options.random_seed + 3),
      heartbeat(stores, metadata, quiescence, node.transport),
      balancer(stores, metadata, heartbeat, links),
      stores_(stores),
      clock_(node.clock) {}

bool NodePeers::on_note(raft::NodeId from, const v1::PeerNote& note) {
    if (note.has_ping()) {
        links.on_ping(from, note.ping(), clock_.steady_ns());
    } else if (note.has_pong()) {
        links.on_pong(from, note.pong(), clock_.steady_ns());
    } else if (note.has_heartbeat()) {
        heartbeat.on_heartbeat(from, note.heartbeat(), clock_.steady_ns());
    } else if (note.has_heartbeat_reply()) {
        heartbeat.on_reply(from, note.heartbeat_reply(), clock_.steady_ns());
    } else {
        return false;
    }
    return true;
}

void NodePeers::on_receiving(raft::NodeId peer, bool has_entries) {
    receiving_[peer] = receiving_[peer] || has_entries;
}

void NodePeers::tick(std::int64_t now_ns) {
    for (const auto& [peer, has_entries] : std::exchange(receiving_, {})) {
        quiescence.on_receiving(peer);
        for (const auto& [id, store] : stores_.awake()) {
            // A leader that has stepped down must not be kept because it leads another store.
            store->replica()->on_receiving(peer, has_entries && store->disowned_by != peer, now_ns);
        }
    }
}

}  // namespace cairn::server
