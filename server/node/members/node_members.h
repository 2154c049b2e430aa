// The parts of a node that change the members of the cluster, and know their addresses, limits,
// disks and versions.
//
// NodeHost owns it, on the Raft thread. Arguments passed by reference must outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "server/node/members/address_book.h"
#include "server/node/members/member_disks.h"
#include "server/node/members/member_limits.h"
#include "server/node/members/member_removal.h"
#include "server/node/members/upgrade_keeper.h"

namespace cairn::server {

struct NodeMembers {
    // `describe` returns the status that the response to a change includes.
    NodeMembers(const NodeParts& node, std::function<ClusterStatus()> describe, std::int64_t now_ns)
        : records(node.metadata.node(), node.transport, node.options.records),
          addresses(node),
          limits(node.metadata.core(), node.transport, node.options.limits),
          disks(node.metadata.node(), node.transport),
          removal(node, node.health),
          membership(node.metadata.node(), node.transport, node.options.membership, removal,
                     node.procedures, std::move(describe)),
          upgrade(node, now_ns) {}

    MemberRecords records;
    AddressBook addresses;
    MemberLimits limits;
    MemberDisks disks;
    MemberRemoval removal;
    Membership membership;
    UpgradeKeeper upgrade;
};

}  // namespace cairn::server
