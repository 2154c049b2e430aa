// Which history this node belongs to. Draws the cluster's founding id, chooses the first index of a
// restored cluster, says what is committed, and explains why this node refuses other members.
// raft/core/core_history.cc has the rules that rely on it.
//
// Owned by the replica, on the Raft thread; it is told the time.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/store/next_turn.h"

namespace cairn::server {

struct LineageOptions {
    // Random. It becomes the cluster's if this node leads while there is none. 0: never (tests).
    std::uint64_t founding_id = 0;
};

class Lineage {
 public:
    Lineage(raft::Node& node, const raft::Transport& transport, LineageOptions options);

    // After the turn's entries have been applied.
    void turn(std::int64_t steady_ns);
    // Before the core's tick.
    void tick(std::int64_t steady_ns, std::int64_t utc_ns);
    // See raft::TransportReceiver. This node then doesn't lead for that duration.
    void on_claimed(raft::NodeId by, raft::ClaimDuration duration, std::int64_t steady_ns);
    bool may_lead() const { return claimed_by_ == 0; }
    // Logs refusal() when it is new. Returns whether there is one. About once a second.
    bool report(std::string_view log_prefix = {});

    // The committed one; 0: none yet.
    std::uint64_t founding_id() const { return node_.core().committed_configuration().founding_id; }
    // What to save. None without a founding id.
    raft::CommittedEntry committed() const;
    // If this node can't serve because other members have other data: what happened and what to do,
    // in sentences. Otherwise empty.
    std::string refusal() const;
    std::int64_t next_turn_ns() const { return next_turn::each_tick_if(!may_lead()); }

 private:
    std::string survivors_refusal(const std::vector<raft::PeerStatus>& peers) const;
    std::string rejection(const std::vector<raft::PeerStatus>& peers) const;

    raft::Node& node_;
    const raft::Transport& transport_;
    const LineageOptions options_;
    raft::NodeId claimed_by_ = 0;
    std::int64_t claimed_ns_ = 0;
    bool is_claimed_until_restart_ = false;
    std::string reported_;
    std::uint64_t reported_losses_ = 0;
};

}  // namespace cairn::server
