// Decides which stores are quiescent: they get no ticks, and no heartbeat or sweep visits them.
//
// A store can quiesce when it has no work, and every member that this node hears reports the same
// committed end of its log. These members must be a quorum with the leader. A later committed entry
// would be in one of their logs, so each heartbeat also proves that the store is up to date.
//
// A store wakes with a request, a message, its next deadline, or another report from a member. All
// stores wake when a member's heartbeats stop or resume. They wake before an election timeout has
// passed. Each node decides for itself.
//
// Owned by the node, on the Raft thread. All times are steady.
#pragma once

#include <map>

#include "cairn/server/v1/peer.pb.h"
#include "server/node/node_context.h"
#include "server/node/peers/position_exchange.h"

namespace cairn::server {

class Quiescence {
 public:
    explicit Quiescence(const NodeContext& node)
        : node_(node), positions_(raft::Random(node.options.random_seed + 3).next() | 1U) {}

    // Call this before the ticks of the stores.
    void tick(std::int64_t now_ns);
    // The number of ticks before the one that may find a member silent, and wake the stores.
    int postponable_ticks() const;
    // Call this at the end of a tick that has sent heartbeats and has swept the awake stores.
    void quiesce_idle(std::int64_t now_ns);

    // Call this right before write().
    void update_positions();
    void write(raft::NodeId to, std::int64_t now_ns, v1::LogPositions& message);
    void read(raft::NodeId from, const v1::LogPositions& message);
    // Heartbeats wait behind a large message from the member.
    void on_receiving(raft::NodeId member);
    // A connection has broken, or has refused a heartbeat.
    void on_interrupted(raft::NodeId member);
    const PositionExchange& positions() const { return positions_; }

 private:
    enum class Contact : std::uint8_t {
        silent,       // nothing has arrived for an election timeout
        unconfirmed,  // it is heard, but may not hear this node
        confirmed,    // it returns this node's heartbeats
    };
    struct Member {
        Contact contact = Contact::silent;
        int confirmed_ticks_left = 0;
    };

    void set_contact(Member& member, Contact contact);
    void follow_cluster();
    bool is_heard(raft::NodeId member) const;
    bool is_confirmed(const Replica& replica) const;

    const NodeContext& node_;
    PositionExchange positions_;
    std::map<raft::NodeId, Member> members_;  // the others, once they have sent a heartbeat
    raft::Configuration cluster_;  // the configuration that the quiescent stores last saw
};

}  // namespace cairn::server
