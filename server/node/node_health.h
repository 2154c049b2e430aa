// Makes the one list of this node's problems (server/store/node_problem.h), and decides from it
// whether clients are better off with another node.
//
// Owned by the node, on the Raft thread; the caller passes the time. Raft's safety doesn't depend
// on it.
#pragma once

#include <cstdint>

#include "server/node/members/node_members.h"
#include "server/node/peers/link_probe.h"
#include "server/node/store_health.h"
#include "server/store/node_problem.h"

namespace cairn::server {

class NodeHealth {
 public:
    // All arguments passed by reference must outlive it.
    NodeHealth(const NodeContext& node, const StoreHealth& stores, const DiskMonitor& disk,
               const LinkProbe& links, const NodeMembers& members, std::int64_t now_ns);

    // Call this with each heartbeat. It updates what admission reads of the problems.
    void tick(std::int64_t now_ns);

    // Returns the problems for a client of `store`, the gravest first. For `default`, they include
    // the trouble of all stores. `confirmation` is the result of asking the leader.
    NodeProblems problems(const Replica& store, Failure confirmation = Failure::none) const;
    // Whether the node isn't ready for `store`, whatever the leader would say.
    bool is_surely_unready(const Replica& store) const;
    // Whether the store's leader doesn't hear this node, so that asking it is useless.
    bool is_unheard(const Replica& store) const {
        return has_unheard_link_ && is_unheard_by(store.core().leader_id());
    }
    // Call this when a confirmed read has found the whole node ready.
    void on_ready() { has_been_ready_ = true; }
    // Fills in what the other members learn of the problems.
    void describe(LinkProbe::Report& report) const;

    // Whether every store has caught up once since the start.
    bool have_stores_caught_up() const { return have_stores_caught_up_; }
    // Returns the most committed entries that this node has yet to apply in any one store.
    std::uint64_t lag_entries() const;

 private:
    NodeProblems list(const Replica& store, Failure confirmation, bool is_catching_up) const;
    void add_own_faults(const Replica& store, NodeProblems& problems) const;
    void add_disk_faults(NodeProblems& problems) const;
    void add_leader_and_tokens(const Replica& store, Failure confirmation,
                               NodeProblems& problems) const;
    void add_other_stores(bool is_catching_up, NodeProblems& problems) const;
    void add_unreachable_members(NodeProblems& problems) const;
    bool has_just_started() const { return now_ns_ - started_ns_ <= LinkProbe::silence_ns; }
    bool may_be_ready(raft::NodeId member) const;
    bool is_unheard_by(raft::NodeId member) const;

    const NodeContext& node_;
    const StoreHealth& stores_;
    const DiskMonitor& disk_;
    const LinkProbe& links_;
    const NodeMembers& members_;
    const std::int64_t started_ns_;
    std::int64_t now_ns_;
    bool have_stores_caught_up_ = false;
    bool has_been_ready_ = false;
    bool has_peers_ = false;
    bool has_ready_peer_ = false;
    bool has_unheard_link_ = false;
};

}  // namespace cairn::server
