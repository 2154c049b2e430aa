// One heartbeat for each pair of nodes, for all stores but the default one.
//
// Each node lists the stores that it leads, and the other replies with those that it follows. A
// store sends no heartbeat of its own to a member that has everything and replies, so an idle store
// needs no turns. If the two disagree about a store, its own heartbeats begin again and settle
// that.
//
// Owned by the node, on the Raft thread; it is told the time.
#pragma once

#include <map>

#include "server/node/store_set.h"

namespace cairn::server {

class SharedHeartbeat {
 public:
    SharedHeartbeat(StoreSet& stores, raft::Transport& transport)
        : stores_(stores), transport_(transport) {}

    // Returns whether a heartbeat was due, also in a cluster without stores, which sends none.
    bool tick(bool wants_leaderships, std::int64_t now_ns);
    // Sends one at once if the catalog has changed.
    void turn(std::int64_t now_ns);
    void on_heartbeat(raft::NodeId from, const v1::SharedHeartbeat& heartbeat, std::int64_t now_ns);
    void on_reply(raft::NodeId from, const v1::SharedHeartbeatReply& reply, std::int64_t now_ns);

    // Whether the member has said so within the last election timeout.
    bool wants_leaderships(raft::NodeId member) const;
    // Whether the member's last heartbeat said that it doesn't lead the default store.
    bool has_disowned_default(raft::NodeId member) const {
        return told_.contains(member) && !told_.at(member).leads_default &&
               !stores_.others().empty();
    }
    // Whether all members that are connected have applied this entry of the default store.
    bool is_applied_everywhere(fsm::Index index) const;

 private:
    struct Told {
        fsm::Index catalog_index = 0;
        int wanting_ticks = 0;  // for which it still wants leaderships
        bool leads_default = false;
    };

    void send(std::int64_t now_ns);

    StoreSet& stores_;
    raft::Transport& transport_;
    std::map<raft::NodeId, Told> told_;
    fsm::SharedCatalog sent_catalog_;
    bool has_had_stores_ = false;
    bool wants_leaderships_ = false;
    int elapsed_ticks_ = 0;
    v1::PeerNote heartbeat_;
    v1::PeerNote reply_;
};

}  // namespace cairn::server
