// How a node runs its stores, and what it works with. Plain values and references.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/node/members/member_records.h"
#include "server/node/members/membership.h"
#include "server/node/resources/disk_monitor.h"
#include "server/store/replica.h"

namespace cairn::server {

// ClusterMetadata::setup_of() derives the ReplicaOptions of each store from these.
struct NodeOptions : ReplicaOptions {
    const ReplicaOptions& of_replica() const { return *this; }

    std::string http_address;
    std::string etcd_url;  // empty: this node doesn't serve the etcd API
    std::string raft_address;
    std::optional<fsm::Limits> limits;         // what this node has memory for; none only in tests
    std::size_t stores_max = fsm::stores_max;  // likewise
    DiskOptions disk;                          // without its `directory`, no stores can be created
    MembershipOptions membership;
    MemberRecordOptions records;
    raft::SnapshotOptions snapshot_files;  // of new stores; their ids are filled in
    // Beyond this size of the log on disk, or that of the data, stores release their old entries.
    std::uint64_t log_disk_bytes_max = std::uint64_t{192} << 20U;
    // How often a busy node saves its commit indexes. Each save syncs a directory, which delays the
    // log.
    std::int64_t save_interval_ns = 10'000'000'000;
    // The shortest pause between two rounds of the FileEraser.
    std::int64_t erase_pause_ns = 20'000'000'000;
    std::optional<std::int64_t> upgrade_delay_ns = 0;  // nullopt: never
    // Returns the problems that only the process knows: those of its certificates and audit log.
    std::function<NodeProblems()> process_problems = [] { return NodeProblems(); };
    // The node calls this before it handles a request or news from a peer. The driver then runs the
    // ticks that it has postponed.
    std::function<void()> before_input = [] {};
    // Must answer the request, now or later.
    std::function<void(AskedPointer<GetMetrics>)> on_metrics = [](AskedPointer<GetMetrics> asked) {
        answer(asked);
    };
};

// All of it outlives the node.
struct NodeSurroundings {
    raft::Storage& storage;
    raft::Transport& transport;
    JobRunner runner;  // the snapshot thread
    NodeView& view;
    Clock& clock;
    // Asks for a call of NodeHost::turn() soon; several requests may share one.
    std::function<void()> request_turn;
};

}  // namespace cairn::server
