// What the stores of a node share, and what they need to know about the node.
//
// Owned by the node, on the Raft thread. Each replica keeps its part of the sums up to date.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "fsm/limits.h"
#include "raft/core/invariant.h"
#include "raft/core/types.h"
#include "raft/disk/wal_entry_reader.h"
#include "server/store/backend.h"
#include "server/store/semaphore.h"

namespace cairn::server {

class Replica;

struct MemoryUse {
    // Updates one store's part of these sums.
    void replace(const MemoryUse& old_use, const MemoryUse& new_use) {
        for (const auto part :
             {&MemoryUse::data_bytes, &MemoryUse::peak_data_bytes, &MemoryUse::unapplied_bytes,
              &MemoryUse::log_bytes, &MemoryUse::write_bytes, &MemoryUse::event_bytes,
              &MemoryUse::backlog_bytes, &MemoryUse::token_bytes, &MemoryUse::versions_bytes,
              &MemoryUse::outcomes, &MemoryUse::outcome_bytes, &MemoryUse::changed_bytes,
              &MemoryUse::snapshot_bytes, &MemoryUse::history_disk_bytes,
              &MemoryUse::refused_history_writes, &MemoryUse::short_histories,
              &MemoryUse::blocked_writes}) {
            RAFT_ASSERT(this->*part >= old_use.*part);
            this->*part += new_use.*part - old_use.*part;
        }
    }

    std::uint64_t data_bytes = 0;       // fsm::Usage::bytes
    std::uint64_t peak_data_bytes = 0;  // SnapshotService::peak_data_bytes()
    std::uint64_t unapplied_bytes = 0;  // of the log; about what it can add to the data
    std::uint64_t log_bytes = 0;        // with the values that are kept for a snapshot
    std::uint64_t write_bytes = 0;      // WriteQueue::memory_bytes()
    std::uint64_t event_bytes = 0;      // the newest changes, in memory
    std::uint64_t backlog_bytes = 0;    // changes that wait for the history thread
    std::uint64_t token_bytes = 0;
    std::uint64_t versions_bytes = 0;
    std::uint64_t outcomes = 0;  // idempotency results
    std::uint64_t outcome_bytes = 0;
    std::uint64_t changed_bytes = 0;   // Applier::Statistics::changed_bytes
    std::uint64_t snapshot_bytes = 0;  // what the next snapshots will take on disk
    std::uint64_t history_disk_bytes = 0;
    std::uint64_t refused_history_writes = 0;
    std::uint64_t short_histories = 0;  // stores with a history::ArchiveStatus::short_ns
    std::uint64_t blocked_writes = 0;   // Admission::blocked_writes()
};

// What the log and the snapshots may take of the disk; see server/node/resources/disk_plan.h.
struct DiskPlan {
    // The node keeps one snapshot of each store, a short log, and few segments in reserve.
    bool is_short = false;
    std::uint64_t past_bytes_max = UINT64_MAX;  // for the fsm::StateSizes::past_bytes() of a store
    std::uint64_t versions_bytes_max = UINT64_MAX;  // of a store, if a quorum has no more space
    std::uint64_t log_bytes_max = UINT64_MAX;  // of its files; the next snapshots need the rest
    // Writes that store anything wait for a snapshot rather than take raft::Storage::used_bytes()
    // beyond this. One more segment fits into log_bytes_max, for renewals and deletes.
    std::uint64_t log_used_bytes_max = UINT64_MAX;
    std::uint64_t segment_bytes = 0;        // of the log
    std::uint64_t free_bytes = UINT64_MAX;  // as measured
};

struct NodeState {
    bool is_healthy(raft::NodeId member) const {
        return std::ranges::find(unhealthy, member) == unhealthy.end();
    }
    // Returns the argument of StoreState::limit_memory() for the store that uses `own`. Each
    // snapshot that the node takes may keep old values in the memory that the data leaves.
    std::optional<std::uint64_t> state_bytes_max(const MemoryUse& own) const {
        return data_bytes_max == fsm::Limits::none
                   ? std::nullopt
                   : std::optional(own.data_bytes + free_data_bytes() / NodePermits::snapshots_max);
    }
    std::uint64_t free_data_bytes() const {
        return data_bytes_max - std::min(used.data_bytes, data_bytes_max);
    }

    MemoryUse used;  // by all stores
    // The limit for the data of all stores together. None while there is only one store, whose own
    // limit is exact.
    std::uint64_t data_bytes_max = fsm::Limits::none;
    std::uint64_t store_count = 1;        // with `default`
    std::uint64_t largest_log_bytes = 0;  // of any store, at the last tick
    NodePermits permits;
    // Only jobs on the snapshot thread use it. Null in tests without files.
    std::shared_ptr<raft::WalEntryReader> log_reader;

    // The disks, see server/node/members/member_disks.h.
    bool is_disk_stalled = false;
    bool lacks_disk_room = false;
    bool has_blocked_write = false;  // see DiskUse
    // The detail of this node's problem with its disk, if another node is ready; otherwise empty.
    std::string disk_fault;
    DiskPlan disk_plan;
    std::vector<raft::NodeId> unhealthy;
    std::vector<raft::NodeId> on_probation;  // see server/node/peers/leader_balancer.h

    // For quiescent stores, see server/node/peers/quiescence.h.
    std::map<raft::NodeId, int> silent_ticks;  // since each member's last heartbeat
    // Quiescent stores have all entries that were committed at this steady time.
    std::int64_t confirmed_ns = 0;

    // A store was deleted while this node lacked its last entries. FileEraser resets it.
    bool may_have_missed_forget = false;
    bool have_peers_had_time = false;  // in this tick: members that run have connected by now
    bool is_upgrade_due = false;       // in this tick: every member's --upgrade-delay has passed

    // See NodeHealth::is_surely_unready().
    std::function<bool(const Replica&)> is_surely_unready;
    // Answers a GetStatus once it is confirmed, or has failed.
    std::function<void(const Replica&, AskedPointer<GetStatus>, Failure)> answer_status;
};

}  // namespace cairn::server
