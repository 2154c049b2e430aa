// Keeps the leader in place while one request occupies a Raft thread for longer than an election
// timeout, as deleting a million keys does. The busy node tells the others, which then count it as
// heard. That only delays elections, so Raft's safety doesn't depend on it.
//
// Owned by the node, on the Raft thread; it is told the time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>

#include "raft/core/node.h"
#include "raft/core/transport.h"

namespace cairn::server {

class BusyMembers {
 public:
    // A report counts this long, which also covers publishing the events afterwards.
    static constexpr std::int64_t report_lifetime_ns = 3'000'000'000;

    BusyMembers(const raft::Core& core, raft::Transport& transport)
        : core_(core), transport_(transport) {}

    // While this node works, in a turn that began at `turn_began_ns`.
    void on_progress(std::int64_t turn_began_ns, std::int64_t now_ns);

    void on_report(raft::NodeId from, std::int64_t now_ns);
    // A busy process keeps its connections, so this one may have ended.
    void on_disconnected(raft::NodeId peer) { busy_until_ns_.erase(peer); }
    // Before the tick of the stores: calls `on_busy` for each member that counts as heard.
    void tick(std::int64_t now_ns, const std::function<void(raft::NodeId)>& on_busy);

 private:
    const raft::Core& core_;
    raft::Transport& transport_;
    std::map<raft::NodeId, std::int64_t> busy_until_ns_;  // of other members
    std::int64_t next_report_ns_ = 0;
};

}  // namespace cairn::server
