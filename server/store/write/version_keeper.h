// Raises the cluster version when all members support a higher one, and holds the requests that
// need it. A new cluster starts at version 1, and its first clients must not notice that. The same
// command keeps the cluster's limits at what its voters have memory for.
//
// Owned by the replica, on the Raft thread; it is told the time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/store/backend.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"
#include "server/store/write/write_queue.h"

namespace cairn::server {

class VersionKeeper {
 public:
    // `supported` is this program's highest version.
    VersionKeeper(const raft::Node& node, const raft::Transport& transport, const StoreState& state,
                  WriteQueue& writes, fsm::Version supported);

    // Passes a write on once the cluster has the version that it needs. If that is not about to
    // happen, it fails as unsupported.
    void submit(AskedPointer<Write> write, bool revokes_operator_token, std::int64_t now_ns);
    // For a leader that may propose. `all_had_time`: members that run have connected by now.
    // `is_due`: the version may rise beyond fsm::last_undelayed_version.
    void maybe_raise(bool all_had_time, bool is_due, std::int64_t now_ns);
    // For a leader that may propose.
    void maybe_change_limits(std::int64_t now_ns);
    // What the next commands set; until the first call, the limits stay as they are. Returns
    // whether they differ from those of the last call.
    bool set_limits(const fsm::Limits& wanted) {
        return std::exchange(wanted_limits_, wanted) != wanted;
    }
    // Makes it follow the version that the cluster has decided on, instead of asking the members.
    void follow(fsm::Version cluster_version) { cluster_version_ = cluster_version; }
    // After the turn's entries have been applied.
    void turn(std::int64_t now_ns);
    std::int64_t next_turn_ns() const;
    // Answers everything that waits.
    void stop();

 private:
    struct Waiting {
        AskedPointer<Write> write;
        fsm::Version needed = 0;
        std::string refusal;
        std::int64_t until_ns = 0;
    };

    fsm::Version assumed_version(raft::NodeId member, bool all_had_time) const;
    void propose(fsm::Version version, std::int64_t now_ns);

    const raft::Node& node_;
    const raft::Transport& transport_;
    const StoreState& state_;
    WriteQueue& writes_;
    const fsm::Version supported_;
    const bool began_empty_;         // the cluster was founded while this process ran
    raft::Term raised_in_term_ = 0;  // the last in which this node proposed a version
    fsm::Version proposed_version_ = 0;
    fsm::Limits proposed_limits_;  // with it
    std::optional<fsm::Limits> wanted_limits_;
    std::optional<fsm::Version> cluster_version_;
    std::vector<Waiting> waiting_;
};

}  // namespace cairn::server
