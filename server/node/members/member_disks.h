// What the members say about their disks, and what follows for a leader: whether it accepts writes,
// who can take over, and whom it needn't wait for. Raft's safety doesn't depend on it.
//
// Owned by the node, on the Raft thread; it is told the time. A member that reports nothing
// counts as healthy.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"

namespace cairn::server {

using DiskState = v1::DiskReport::State;

class MemberDisks {
 public:
    static constexpr std::int64_t report_interval_ns = 1'000'000'000;
    // A report counts this long, and so does any other sign of life.
    static constexpr std::int64_t silence_ns = 3 * report_interval_ns;

    MemberDisks(const raft::Node& node, raft::Transport& transport)
        : node_(node), transport_(transport) {}

    // At every tick, and before a leader proposes writes.
    void update(DiskState own, bool leads_a_store, std::int64_t now_ns);
    // A sign of life that `node` doesn't see.
    void on_heard(raft::NodeId member, std::int64_t now_ns) { heard_ns_[member] = now_ns; }
    void on_report(raft::NodeId from, DiskState state, std::int64_t now_ns);
    void on_connected(raft::NodeId peer);

    DiskState state_of(raft::NodeId member) const;
    bool is_healthy(raft::NodeId member) const { return !problems_.contains(member); }
    // Whether a disk is full and the reachable voters with room are no quorum. What is left of the
    // log is then kept for deletes.
    bool lacks_room() const;
    std::vector<raft::NodeId> unhealthy() const;

 private:
    struct Problem {
        DiskState state = v1::DiskReport::FAILING;
        std::int64_t reported_ns = 0;
    };

    bool is_reachable(raft::NodeId member) const;
    void report_to(raft::NodeId member);

    const raft::Node& node_;
    raft::Transport& transport_;
    std::map<raft::NodeId, Problem> problems_;  // of members, including this node
    std::map<raft::NodeId, std::int64_t> heard_ns_;
    std::int64_t now_ns_ = 0;
    std::int64_t reported_ns_ = 0;
    std::int64_t followed_ns_ = 0;  // when this node last wasn't the leader
};

}  // namespace cairn::server
