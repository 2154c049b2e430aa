// Keeps what all stores hold together within the node's limits: old versions, idempotency results,
// recent changes and the log. Each store may use all of a limit while the others don't need it.
// When the sum gets too large, the largest holders give some back (server/budget/fair_share.h).
//
// Owned by the node, on the Raft thread. Versions and results are replicated state, so each store's
// leader evicts them with an entry in the log.
#pragma once

#include <map>
#include <optional>

#include "server/node/members/member_limits.h"
#include "server/node/node_context.h"

namespace cairn::server {

class StoreMemory {
 public:
    explicit StoreMemory(const NodeContext& node) : node_(node) {}

    // With each tick. Returns the limits that the cluster should have.
    fsm::Limits set_limits(const MemberLimits& members);
    // With each heartbeat: the DiskPlan::versions_bytes_max that a quorum has space for.
    void limit_past(std::uint64_t bytes_max) {
        past_bytes_max_ = bytes_max;
        is_limit_of_peer_ = bytes_max < node_.state.disk_plan.versions_bytes_max;
    }
    // After the turns of the stores.
    void turn(std::int64_t steady_ns);
    // With each heartbeat.
    void tick(std::int64_t steady_ns);

 private:
    template <class SizeOf>
    std::uint64_t level_of(std::uint64_t limit, const SizeOf& size_of) const;
    void evict(std::int64_t steady_ns);
    void release_old_entries();
    void warn_of_short_disk(const Replica& replica, std::int64_t steady_ns);
    void replace_large_snapshots(std::int64_t steady_ns);
    void shorten_logs();
    std::size_t log_due_bytes() const {
        return node_.options.snapshots.log_memory_bytes_max / 8 * 3;
    }

    const NodeContext& node_;
    fsm::Limits limits_;                             // for all stores together
    std::map<fsm::StoreId, raft::Index> evictions_;  // proposed and not applied
    std::uint64_t past_bytes_max_ = UINT64_MAX;
    bool is_limit_of_peer_ = false;
    std::int64_t next_check_ns_ = 0;
    std::int64_t next_disk_check_ns_ = 0;
    std::int64_t next_warning_ns_ = 0;
    std::optional<std::int64_t> shrunk_since_ns_;  // while the snapshots have much deleted data
    std::int64_t next_release_ns_ = 0;
    std::uint64_t seen_log_bytes_ = 0;
    bool has_old_entries_ = false;
};

}  // namespace cairn::server
