// Tracks who leads a store, and moves the leadership: on request, and away from a bad disk.
//
// Owned by the replica, on the Raft thread. All times are steady unless their names say UTC.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "raft/core/node.h"
#include "server/base/clock.h"
#include "server/store/backend.h"
#include "server/store/backoff.h"
#include "server/store/node_state.h"
#include "server/store/procedure.h"

namespace cairn::server {

class Leadership {
 public:
    // The arguments by reference outlive it. A transfer fails after `leaderless_ns_max`.
    Leadership(raft::Node& node, raft::Transport& transport, const NodeState& host, Clock& clock,
               const std::string& log_prefix, std::int64_t hand_over_pause_ns,
               std::int64_t leaderless_ns_max, const std::function<void()>& request_turn,
               Procedures& procedures);

    void submit(AskedPointer<TransferLeadership> asked);
    // If this node leads, makes `target` the leader for an operator.
    void choose(raft::NodeId target);
    void on_choice(const v1::LeaderChoice& choice) { choice_ = choice; }
    // Whether an operator has chosen the leader of this term.
    bool is_chosen() const;
    // The leader without the operator's choice; 0: none.
    raft::NodeId balanced_leader() const {
        return is_chosen() ? choice_.balanced_leader() : node_.core().leader_id();
    }
    // If this node leads, hands leadership to hand_over_target(). Returns the new leader, or 0.
    raft::NodeId hand_over(raft::NodeId avoided = 0);
    void watch_disk(std::int64_t now_ns);
    // The role, the term or the leader has changed.
    void on_change(std::int64_t now_ns);

    // As of the last on_change(); 0: none.
    raft::NodeId leader() const { return leader_; }
    // When this node learned of the leader; 0: there is none.
    std::int64_t since_utc_ns() const { return since_utc_ns_; }
    std::int64_t leaderless_ns(std::int64_t now_ns) const {
        return leader_ != 0 ? 0 : now_ns - leaderless_since_ns_;
    }
    // The number of leaders that this node has seen.
    std::uint64_t changes() const { return changes_; }
    struct Election {
        std::int64_t steady_ns = 0;
        raft::Term term = 0;
        raft::NodeId leader = 0;
    };
    // The last few that this node has witnessed, oldest first.
    const std::vector<Election>& elections() const { return elections_; }
    // Requests wait for a leader from now on, as after a start.
    void restart_wait(std::int64_t now_ns) { leaderless_since_ns_ = now_ns; }
    std::int64_t next_turn_ns() const { return next_turn::each_tick_if(leader_ == 0); }

 private:
    Procedure<> transfer(AskedPointer<TransferLeadership> asked);
    bool request_transfer(const TransferLeadership& query);
    raft::NodeId successor(raft::NodeId avoided) const;

    raft::Node& node_;
    raft::Transport& transport_;
    const NodeState& host_;
    Clock& clock_;
    const std::string& log_prefix_;
    const std::function<void()>& request_turn_;
    const std::int64_t leaderless_ns_max_;
    Backoff hand_overs_;          // because of the disk
    raft::NodeId handed_to_ = 0;  // the last of those attempts
    raft::NodeId leader_ = 0;
    raft::Term term_ = 0;
    std::int64_t since_utc_ns_ = 0;
    std::int64_t leaderless_since_ns_;
    std::uint64_t changes_ = 0;
    raft::Term led_term_ = 0;  // the last term with a known leader
    std::vector<Election> elections_;
    v1::LeaderChoice choice_;
    Procedures& procedures_;
};

std::string_view role_text(raft::RoleName role);

// The best voter to hand leadership to: it was heard recently, keeps up and has the longest log. A
// voter with a higher `health` comes first, then one that isn't `avoided`. Returns 0 if there is
// none, or if this node doesn't lead.
raft::NodeId hand_over_target(const raft::Core& core, raft::NodeId avoided = 0,
                              const std::function<int(raft::NodeId)>& health = {});

}  // namespace cairn::server
