// What a node learns about its cluster, and shows to others, while it is no member. Plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "raft/disk/data_directory.h"
#include "raft/peers/handshake.h"
#include "server/settings/initial_cluster.h"

namespace cairn::server {

// How a node's run as a member has ended.
struct Retirement {
    bool is_replaced = false;  // otherwise it was removed
    bool had_leader = false;   // this run had a leader, so the node was removed while it ran
    std::uint64_t founding_id = 0;
    raft::DiskRecord disk;
    bool is_blank = false;  // it has ended without a term and a log, so it has nothing to keep
};

struct PeerProbe {
    InitialMember target;
    raft::Hello hello;
    std::optional<raft::HelloReply> reply = {};
    std::string failure = {};  // why there is no reply
};

// The result of asking the address of --join for its cluster.
struct JoinStatus {
    enum class Kind : std::uint8_t {
        nothing,   // no connection, a proxy without backends, or a node that is no member either
        unclear,   // the request failed, but a server may be there
        starting,  // a node that hasn't shown a cluster
        cluster,
    };
    Kind kind = Kind::nothing;
    std::string failure = {};
    InitialCluster members = {};  // the members that the response lists, if any
};

// The handshakes and requests that the node has received since the last survey.
struct Inbox {
    std::optional<raft::Hello> caller;  // a hello from a cluster that has this id as a member
    bool is_init_requested = false;     // an operator has sent `cairn init` to this node
    bool is_told_to_create = false;     // another node has forwarded `cairn init`
};

struct Survey {
    std::vector<PeerProbe> probes;
    JoinStatus join;
    Inbox inbox;
};

// A member's response to the request to admit this node.
struct AdmissionReply {
    // The failures are ordered from least to most informative.
    enum class Kind : std::uint8_t {
        admitted,
        no_response,
        no_majority,
        rejected,
        unauthorized,
    };
    Kind kind = Kind::no_response;
    std::string reason = {};       // complete sentences
    raft::Identity identity = {};  // when it is admitted
};

// For `cairn init`.
enum class InitState : std::uint8_t {
    blocked,  // see Presence::obstacles
    empty,    // all initial members have said that they have no cluster
    exists,
};

// The state that a node outside a cluster reports to probes and HTTP clients.
struct Presence {
    raft::NodeId node_id = 0;
    std::string status = "It is looking for the other nodes.";
    bool is_starting = false;  // every first start has such a status, so it isn't worth a log line
    InitState init = InitState::blocked;
    std::string obstacles;  // why the node can't create a cluster, in sentences
    // The ids of the nodes that are in the way. It is empty if something else is, too.
    std::vector<raft::NodeId> awaited_nodes;
    InitialCluster initial_members;
    std::uint64_t offered_cluster_id = 0;  // the cluster that the node would create; 0: none
    std::uint64_t disk_id = 0;
    bool waits_for_init = false;

    // Records what a handshake shows. Only a probe gets a reply.
    std::optional<raft::HelloReply> reply_to(const raft::Hello& hello, Inbox& inbox) const;
};

}  // namespace cairn::server
