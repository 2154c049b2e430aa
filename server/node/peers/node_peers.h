// The parts of a node that keep in touch with the other nodes, for all stores at once.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include <cstdint>

#include "server/node/peers/leader_balancer.h"
#include "server/node/peers/link_probe.h"
#include "server/node/peers/quiescence.h"
#include "server/node/peers/shared_heartbeat.h"

namespace cairn::server {

struct NodePeers {
    NodePeers(const NodeContext& node, std::int64_t now_ns)
        : links(node.transport, node.metadata.self(), now_ns),
          quiescence(node),
          heartbeat(node, quiescence),
          balancer(node, heartbeat, links) {}

    LinkProbe links;
    Quiescence quiescence;
    SharedHeartbeat heartbeat;
    LeaderBalancer balancer;
};

}  // namespace cairn::server
