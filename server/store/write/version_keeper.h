// Raises the cluster version, and holds the requests that need a higher one.
//
// Old data rises to fsm::oldest_served_version at once, because the handshake admits no program
// that supports less. It rises only through the log: nodes stop with different log tails, and would
// otherwise apply one entry under different rules. Later versions wait for all members. The same
// command keeps the cluster's limits at what its voters have memory for.
//
// Owned by the replica, on the Raft thread; it is told the time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/store/backend.h"
#include "server/store/etcd_queries.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"
#include "server/store/write/write_queue.h"

namespace cairn::server {

class VersionKeeper {
 public:
    // `supported` is this program's highest version.
    VersionKeeper(const raft::Node& node, const raft::Transport& transport, const StoreState& state,
                  WriteQueue& writes, fsm::Version supported);

    // Whether the store has neither a version nor data. So it is in a new cluster, or not copied
    // yet.
    bool is_new() const {
        return state_.summary().version() == 1 && state_.sizes().usage.values == 0;
    }
    bool has_old_data() const {
        return state_.summary().version() < fsm::oldest_served_version && !is_new();
    }

    template <class SomeRequest>
    fsm::Version needed_by(const SomeRequest& request) const {
        if constexpr (is_one_of<SomeRequest, Write>) {
            return request.query.needed_version;
        } else if constexpr (is_one_of<SomeRequest, GetStatus, ConfirmTokens, TransferLeadership>) {
            return 0;  // an operator must see why the version doesn't rise, and can choose a leader
        }
        // An empty store reads the same in all versions, except in the etcd API and in a backup.
        return is_new() && !is_one_of<SomeRequest, ReadRanges, GetLease, ListLeases, CreateBackup>
                   ? 0
                   : fsm::oldest_served_version;
    }
    // Calls `start` once the store has the version. If that takes some seconds, the request fails.
    // With old data it fails at once, because another node may be able to serve it.
    void hold(std::shared_ptr<Request> request, fsm::Version needed, std::function<void()> start,
              std::int64_t now_ns);
    // For a leader that has applied all earlier terms. `all_had_time`: members that run have
    // connected by now. `is_due`: the version may rise beyond fsm::oldest_served_version.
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
    // After the turn's entries have been applied. `lacks_leader`: writes no longer wait for one.
    void turn(std::int64_t now_ns, bool lacks_leader);
    std::int64_t next_turn_ns() const;
    // Answers everything that waits.
    void stop();

 private:
    template <class SomeRequest, class... Queries>
    static constexpr bool is_one_of = (std::is_same_v<SomeRequest, Asked<Queries>> || ...);

    struct Waiting {
        std::shared_ptr<Request> request;
        fsm::Version needed = 0;
        std::function<void()> start;
        std::int64_t until_ns = 0;
    };

    void refuse(std::shared_ptr<Request> request) const;
    // Returns the highest version that all members support. Those that have never connected to this
    // process count with `unknown`, and the others with the version that they had last.
    fsm::Version common_version(fsm::Version unknown) const;
    void propose(fsm::Version version, std::int64_t now_ns);

    const raft::Node& node_;
    const raft::Transport& transport_;
    const StoreState& state_;
    WriteQueue& writes_;
    const fsm::Version supported_;
    raft::Term raised_in_term_ = 0;  // the last in which this node proposed a version
    fsm::Version proposed_version_ = 0;
    fsm::Limits proposed_limits_;  // with it
    std::optional<fsm::Limits> wanted_limits_;
    std::optional<fsm::Version> cluster_version_;
    std::vector<Waiting> waiting_;
};

}  // namespace cairn::server
