// Takes a member out of all stores before it leaves the cluster.
//
// The connections to a member end with its removal, and the stores may still need its vote to
// remove it from their own groups. So the catalog marks the member as leaving, and the stores
// remove it first.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <string>

#include "server/node/members/membership.h"
#include "server/node/store_health.h"

namespace cairn::server {

class MemberRemoval final : public MembershipStores {
 public:
    // All arguments outlive it.
    MemberRemoval(const NodeContext& node, const StoreHealth& health)
        : node_(node), health_(health) {}

    void hand_over() override { node_.metadata.hand_over_leadership(); }
    raft::NodeId leaving() const override;
    std::string removal_refusal() const override;
    bool leaves_stores(raft::NodeId member) override;
    bool ends_leaving(raft::NodeId member) override;

 private:
    void mark_leaving(raft::NodeId member);

    const NodeContext& node_;
    const StoreHealth& health_;
    // The last leaving member that this node proposed, and in which term.
    raft::NodeId marked_member_ = 0;
    raft::Term marked_term_ = 0;
};

}  // namespace cairn::server
