#include "server/node/members/node_members.h"

#include <utility>

namespace cairn::server {

NodeMembers::NodeMembers(const NodeParts& node, std::function<ClusterStatus()> describe,
                         std::int64_t now_ns)
    : records(node.metadata.node(), node.transport, node.options.records),
      addresses(node),
      limits(node.metadata.core(), node.transport, node.options.limits),
      disks(node.metadata.node(), node.transport),
      removal(node, node.health),
      membership(node.metadata.node(), node.transport, node.options.membership, removal,
                 node.procedures, std::move(describe)),
      upgrade(node, now_ns),
      metadata_(node.metadata) {}

bool NodeMembers::on_note(raft::NodeId from, const v1::PeerNote& note, std::int64_t now_ns) {
    if (note.has_membership_request()) {
        const v1::MembershipRequest& request = note.membership_request();
        membership.on_request(from, request, metadata_.tokens().may_administrate(request.sender()),
                              now_ns);
    } else if (note.has_membership_reply()) {
        membership.on_reply(from, note.membership_reply());
    } else if (note.has_limits()) {
        limits.on_told(from, fsm::decode_limits(note.limits()));
    } else if (note.has_upgrade()) {
        upgrade.on_report(from, note.upgrade(), now_ns);
    } else if (note.has_disk()) {
        disks.on_report(from, note.disk().state(), now_ns);
    } else {
        return false;
    }
    return true;
}

void NodeMembers::on_peer_connected(raft::NodeId peer) {
    limits.tell(peer);
    disks.on_connected(peer);
    upgrade.on_connection_change(peer);
}

}  // namespace cairn::server
