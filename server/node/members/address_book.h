// The addresses at which clients reach the members. A node learns them from handshakes, and the
// leader records them in the catalog, so that every node also knows those of a member that is down.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <cstdint>
#include <vector>

#include "server/node/node_context.h"

namespace cairn::server {

class AddressBook {
 public:
    explicit AddressBook(const NodeContext& node) : node_(node) {}

    // `peers` is the result of Transport::peers().
    fsm::ClientAddress find(raft::NodeId member, const std::vector<raft::PeerStatus>& peers) const;
    // Leaves out the members whose addresses are unknown.
    fsm::ClientAddresses all() const;

    // Call it when the members, their addresses or the leader may have changed.
    void on_change() { needs_check_ = true; }
    // A leader proposes the addresses if the catalog has others.
    void turn(std::int64_t steady_ns);

 private:
    const NodeContext& node_;
    bool needs_check_ = true;
    fsm::ClientAddresses proposed_;
    raft::Term proposed_term_ = 0;
};

}  // namespace cairn::server
