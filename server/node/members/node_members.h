// The parts of a node that change the members of the cluster, and know their addresses, limits,
// disks and versions.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include <cstdint>
#include <functional>

#include "server/node/members/address_book.h"
#include "server/node/members/member_disks.h"
#include "server/node/members/member_limits.h"
#include "server/node/members/member_removal.h"
#include "server/node/members/upgrade_keeper.h"

namespace cairn::server {

class NodeMembers {
 public:
    // `describe` returns the status that the response to a change includes.
    NodeMembers(const NodeParts& node, std::function<ClusterStatus()> describe,
                std::int64_t now_ns);

    // Returns whether the note is for one of these parts.
    bool on_note(raft::NodeId from, const v1::PeerNote& note, std::int64_t now_ns);
    void on_peer_connected(raft::NodeId peer);

    MemberRecords records;
    AddressBook addresses;
    MemberLimits limits;
    MemberDisks disks;
    MemberRemoval removal;
    Membership membership;
    UpgradeKeeper upgrade;

 private:
    const ClusterMetadata& metadata_;
};

}  // namespace cairn::server
