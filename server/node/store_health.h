// Says which stores are in trouble: damaged, full or without a leader. It also logs that.
//
// Owned by the node, on the Raft thread. Raft's safety doesn't depend on it.
#pragma once

#include <map>

#include "server/node/peers/shared_heartbeat.h"

namespace cairn::server {

class StoreHealth {
 public:
    StoreHealth(const NodeContext& node, const SharedHeartbeat& heartbeat)
        : node_(node), heartbeat_(heartbeat) {}

    // With each heartbeat.
    void tick(std::int64_t steady_ns);

    // As far as this node has applied the store's log.
    StoreStatus status_of(const fsm::StoreEntry& store) const;
    // Whether it is damaged on a voter, and can't elect a leader although the cluster has one.
    // It may never come back, so nothing waits for it.
    bool is_lost(fsm::StoreId store) const;
    // Whether the member votes in every store, with an intact copy in the data directory `disk_id`
    // (0: not known), so that another voter may fail.
    bool is_voter(raft::NodeId member, std::uint64_t disk_id) const;
    // Whether the member has reported that it applied the store's creation. It may still be opening
    // the store.
    bool is_known_to(raft::NodeId member, fsm::StoreId store) const;
    // Whether it has had no leader for several elections, although the cluster has one.
    bool fails_to_elect(const Replica& replica) const;
    // Whether this node has caught up once in every store that isn't lost.
    bool have_all_caught_up() const;

 private:
    struct Watched {
        std::uint64_t refused_count = 0;
        std::uint64_t free_bytes = 0;  // at the last refusal
        std::int64_t full_until_ns = 0;
        std::int64_t warn_full_ns = 0;  // when the log may say it again
        bool has_logged_damage = false;
        bool has_logged_no_leader = false;
    };

    bool is_damaged_on(raft::NodeId member, fsm::StoreId store) const;
    std::uint64_t cluster_free_bytes() const;
    std::uint64_t free_bytes(const Replica& replica) const;
    void watch_capacity(const HostedStore& store, Watched& watched);
    void watch_limit();

    const NodeContext& node_;
    const SharedHeartbeat& heartbeat_;
    const std::int64_t patience_ns_ = 4 * node_.options.disk.stall_ns;  // for several elections
    std::map<fsm::StoreId, Watched> watched_;
    std::uint64_t limit_bytes_ = fsm::Limits::none;  // as it was logged
    std::int64_t now_ns_ = 0;
    std::int64_t outage_ns_ = 0;  // when the whole cluster last had no leader
};

}  // namespace cairn::server
