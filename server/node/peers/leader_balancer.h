// Spreads the leaders of the stores over the voters that have been well for a while.
//
// A member is well while its heartbeats arrive and ask for leaders, it replies quickly, and it
// keeps up with the stores that this node leads. Each failure after a probation makes the next one
// longer. A leader that an operator has chosen stays, and counts for the member that it was taken
// from, so no other store moves because of it.
//
// Owned by the node, on the Raft thread; it is told the time.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "server/base/duration.h"
#include "server/node/peers/link_probe.h"
#include "server/node/peers/shared_heartbeat.h"

namespace cairn::server {

// Tracks how long a member must stay well before it is given stores to lead.
class Probation {
 public:
    static constexpr std::int64_t first_ns = 3 * ns_per_s;
    static constexpr std::int64_t after_failure_ns = 10 * ns_per_s;
    static constexpr std::int64_t longest_ns = 80 * ns_per_s;
    // After being well for this long, a member starts over.
    static constexpr std::int64_t forgiven_ns = 600 * ns_per_s;

    explicit Probation(std::int64_t now_ns) : well_since_ns_(now_ns) {}

    void observe(bool is_well, std::int64_t now_ns);
    bool is_over() const { return is_over_; }

 private:
    std::int64_t well_since_ns_;
    std::int64_t duration_ns_ = first_ns;
    bool is_over_ = false;
};

class LeaderBalancer {
 public:
    // All arguments outlive it.
    LeaderBalancer(const NodeContext& node, const SharedHeartbeat& heartbeat,
                   const LinkProbe& links)
        : node_(node), heartbeat_(heartbeat), links_(links) {}

    // Call this once per heartbeat interval. Hands one store to the voter that leads the fewest, if
    // that leads two fewer than this node.
    void tick(std::int64_t now_ns);
    std::vector<raft::NodeId> on_probation() const;

 private:
    bool is_well(raft::NodeId member, std::int64_t now_ns) const;
    raft::NodeId choose_target() const;

    const NodeContext& node_;
    const SharedHeartbeat& heartbeat_;
    const LinkProbe& links_;
    std::map<raft::NodeId, Probation> probations_;  // of the other voters
};

}  // namespace cairn::server
