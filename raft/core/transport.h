// Sends messages to peers. They may be lost but never changed, and those of one connection keep
// their order. Used on the Raft thread only.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "raft/core/messages.h"
#include "raft/core/types.h"

namespace cairn::raft {

// For metrics and the cluster's status.
struct PeerStatus {
    NodeId id = 0;
    std::string raft_address;
    std::string http_address;              // empty: unknown
    std::string etcd_url = {};             // empty: unknown, or it has none
    std::uint64_t disk_id = 0;             // its data directory; 0: unknown
    ClusterVersion supported_version = 0;  // the highest that it supports; 0: unknown
    bool connected = false;                // this node's connection to it
    bool heard = false;                    // its connection to this node
    std::uint64_t dropped_frames = 0;
    std::uint64_t sent_bytes = 0;  // over all connections, like the next one
    std::uint64_t received_bytes = 0;
    std::uint64_t queued_bytes = 0;
    std::uint64_t queued_frames = 0;
    std::uint64_t founding_id = 0;  // that it knew when it connected; 0: none
    // Its last connection was refused: it has lost this group's data, or has another group's.
    bool has_other_data = false;
    // Why it refuses this node's connection, if that is because of this node's data; else empty.
    std::string rejection = {};
};

// What a node knows about its group besides the members. It decides who may connect.
struct Standing {
    std::uint64_t founding_id = 0;  // committed; 0: none yet
    // Only a leader surely knows whether a member that lost its data has been added again. Other
    // nodes may lag behind, and must not refuse it.
    bool leads = true;
    std::uint64_t rejoins = 0;  // of the committed configuration, like the next
    std::vector<RetiredDisk> retired_disks = {};
    bool is_inherited = false;  // a restore or a recovery has created the group
    friend bool operator==(const Standing&, const Standing&) = default;
};

// What a node's log says about its own data directory. Others tell from it whether the cluster has
// given that directory up, or has lost track of it.
struct DiskRecord {
    LogPosition committed;
    bool was_admitted = false;     // a committed configuration has named it
    bool would_be_listed = false;  // its cluster lists the disks that it retires
    friend bool operator==(const DiskRecord&, const DiskRecord&) = default;
};

class Transport {
 public:
    virtual ~Transport() = default;

    // Queues a message for its header.to. Drops it if the queue is full or there is no connection.
    virtual void send(const Message& message) = 0;
    // Queues a message of the program above Raft. False: not taken, because there is no connection
    // or the queue for such messages is full. on_peer_connected() or on_delivered() follows when it
    // may be sent again.
    virtual bool send_application(NodeId to, std::string_view bytes) = 0;
    // Whether send_application() would accept a message of this size now; avoids building a large
    // one for nothing. If false, the same callbacks follow.
    virtual bool has_room(NodeId to, std::size_t bytes) = 0;
    // Sends everything queued; called at the end of a turn.
    virtual void flush() = 0;

    // The members from now on, each with its expected data directory. Connections to other nodes
    // are closed, and missing ones are made. Nodes in `removed` are told so. All others may connect
    // and get replies. This node itself may be listed.
    virtual void set_members(std::span<const Member> members, std::span<const NodeId> removed,
                             const Standing& standing) = 0;

    // The current cluster version. Connections with nodes that don't support it are closed.
    virtual void set_cluster_version(ClusterVersion version) = 0;

    virtual std::vector<PeerStatus> peers() const = 0;
};

// See TransportReceiver::on_claimed().
enum class ClaimDuration : std::uint8_t { while_repeated, until_restart };

// Gets what arrives, on the Raft thread.
class TransportReceiver {
 public:
    virtual ~TransportReceiver() = default;
    virtual void on_message(Message message) = 0;
    virtual void on_application(NodeId from, std::string_view bytes) = 0;
    // Part of a large message from `peer` has arrived. `entries`: it is a Raft message, and only a
    // leader's are large.
    virtual void on_receiving(NodeId peer, bool entries) = 0;
    // A connection to or from `peer` was made, or was lost together with messages under way.
    virtual void on_peer_connected(NodeId peer) = 0;
    virtual void on_peer_disconnected(NodeId peer) = 0;
    // A member says that this node was removed from the group.
    virtual void on_removed(NodeId by) = 0;
    // The leader says that another data directory has this node's id and address now. Or this node
    // has no term and no log, and a peer belongs to a cluster with another id.
    virtual void on_replaced(NodeId by) { on_removed(by); }
    // For handshakes: this node's record, and whether it can vouch that its members are committed
    // and come after this entry of the same history.
    virtual DiskRecord disk_record() const { return {}; }
    virtual bool continues(const LogPosition& /*committed*/) const { return true; }
    // A member lost its data directory and wants to rejoin with a new one. Its messages are refused
    // until it may.
    virtual void on_disk_replaced(NodeId peer, std::uint64_t disk_id) = 0;
    // Another group knows this node with another data directory: this group was founded by mistake.
    // The call is repeated while any member of that group tries to connect.
    virtual void on_claimed(NodeId /*by*/, ClaimDuration /*duration*/) {}
    // A good moment to act: everything from one read of a socket has been delivered, or a queue
    // that was full has room again.
    virtual void on_delivered() = 0;
};

}  // namespace cairn::raft
