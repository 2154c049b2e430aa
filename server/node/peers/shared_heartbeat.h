// One heartbeat for each pair of nodes, for the stores with CoreOptions::shares_heartbeat.
//
// Each node lists the stores that it leads, and the other replies with those that it follows. A
// store sends no heartbeat of its own to a member that has everything and replies, so an idle store
// needs no turns. If the two disagree about a store, its own heartbeats begin again and settle
// that. Quiescent stores aren't listed; their positions stand for them (quiescence.h).
//
// Owned by the node, on the Raft thread; it is told the time.
#pragma once

#include <map>

#include "cairn/server/v1/peer.pb.h"
#include "server/node/node_context.h"
#include "server/node/peers/quiescence.h"

namespace cairn::server {

class SharedHeartbeat {
 public:
    // What a member has said about itself in its last heartbeat.
    struct MemberHealth {
        fsm::Index catalog_index = 0;
        int wanting_ticks = 0;  // for which it still wants leaderships
        bool is_catching_up = false;
        std::vector<fsm::StoreId> damaged_stores;
    };

    SharedHeartbeat(const NodeContext& node, Quiescence& quiescence)
        : node_(node), quiescence_(quiescence) {}

    // Returns whether a heartbeat was due, also in a cluster without stores, which sends none.
    bool tick(bool wants_leaderships, bool is_catching_up, std::int64_t now_ns);
    // The number of ticks before the one that sends a heartbeat.
    int postponable_ticks() const;
    // Sends one at once if the catalog or the cluster's tokens have changed, or a member has
    // connected.
    void turn(std::int64_t now_ns);
    // Tells the members at once that this node wants no leaderships. Later heartbeats say what
    // tick() is given.
    void decline_leaderships(std::int64_t now_ns);
    void on_connected() { sent_catalog_ = nullptr; }
    void on_heartbeat(raft::NodeId from, const v1::SharedHeartbeat& heartbeat, std::int64_t now_ns);
    void on_reply(raft::NodeId from, const v1::SharedHeartbeatReply& reply, std::int64_t now_ns);

    // Returns the default values for a member that has sent no heartbeat.
    const MemberHealth& report_of(raft::NodeId member) const;
    // Whether the members have applied this entry of the metadata: all, or those that are
    // connected.
    bool is_applied_everywhere(fsm::Index index, bool only_connected) const;

 private:
    void send(std::int64_t now_ns);
    void follow_unlisted(raft::NodeId from, const v1::SharedHeartbeat& heartbeat,
                         std::int64_t now_ns);

    const NodeContext& node_;
    Quiescence& quiescence_;
    std::map<raft::NodeId, MemberHealth> reports_;
    fsm::SharedCatalog sent_catalog_;
    fsm::Index sent_tokens_index_ = 0;
    bool has_had_stores_ = false;
    bool wants_leaderships_ = false;
    bool is_catching_up_ = true;
    int elapsed_ticks_ = 0;
    v1::PeerNote heartbeat_;
    v1::PeerNote reply_;
};

}  // namespace cairn::server
