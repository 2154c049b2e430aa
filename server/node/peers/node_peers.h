// The parts of a node that keep in touch with the other nodes, for all stores at once.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include <cstdint>
#include <map>

#include "server/node/peers/leader_balancer.h"
#include "server/node/peers/link_probe.h"
#include "server/node/peers/quiescence.h"
#include "server/node/peers/shared_heartbeat.h"

namespace cairn::server {

class NodePeers {
 public:
    NodePeers(const NodeContext& node, std::int64_t now_ns);

    // A large message is arriving, and the messages of all stores wait behind it. tick() notifies
    // the stores.
    void on_receiving(raft::NodeId peer, bool has_entries);
    void tick(std::int64_t now_ns);

    LinkProbe links;
    Quiescence quiescence;
    SharedHeartbeat heartbeat;
    LeaderBalancer balancer;

 private:
    const NodeContext& node_;
    // The peers that were sending a large message since the last tick, and whether it had entries.
    std::map<raft::NodeId, bool> receiving_;
};

}  // namespace cairn::server
