// Watches this node's own disk, and repairs its files from memory: the identity, the log and the
// newest snapshot. Every second it has their names and a part of their content checked.
//
// Owned by the node, on the Raft thread; it is told the time. The disk thread and the snapshot
// thread do the reading and writing.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "fsm/stores/catalog.h"
#include "raft/disk/data_directory.h"
#include "server/node/members/member_disks.h"
#include "server/node/resources/disk_space.h"
#include "server/node/resources/stall_detector.h"

namespace cairn::server {

struct DiskOptions {
    // A log write that takes this long is stalled: the node neither leads nor campaigns.
    std::int64_t stall_ns = 1'000'000'000;
    // The same for a check on the snapshot thread, which may have to wait for a snapshot to load.
    std::int64_t snapshot_stall_ns = 60'000'000'000;
    std::int64_t check_interval_ns = 1'000'000'000;
    std::uint64_t checked_snapshot_bytes = 1U << 20;  // in one check
    // Only the snapshot thread uses it. Null: nothing is checked (tests).
    raft::DataDirectory* directory = nullptr;
    bool was_damaged_at_start = false;
    // Why the data directory is no longer this node's. It must end the process.
    std::function<void(const std::string&)> on_lost;
};

struct NodeContext;

class DiskMonitor {
 public:
    DiskMonitor(const NodeContext& node, std::int64_t now_ns);

    void tick(std::int64_t now_ns);
    // A write of the log has ended.
    void on_persisted() { ++persisted_count_; }
    // After the stores' turns.
    void turn();
    // Call this with each tick once the node should stop. Returns false during a last check
    // of the files and their repair, and for as long as only this node's memory has the data.
    bool may_stop(std::int64_t now_ns);

    DiskState state() const;
    bool is_stalled() const { return log_writes_.is_stalled(); }
    // Whether snapshots can't be written, or damage isn't repaired yet.
    bool is_failing() const;
    // Whether its files can't be repaired, and no majority of the members can replace them.
    bool is_only_in_memory() const;
    // How often files were found missing or corrupt, also at the start.
    std::uint64_t damage_count() const;
    std::uint64_t check_count() const { return check_count_; }

 private:
    struct Findings {
        raft::DirectoryCheck directory;
        std::map<fsm::StoreId, std::string> snapshot_damage;
    };

    bool has_damage() const;
    bool has_repair_failed() const;
    bool can_peers_repair() const;
    void warn_of_loss();
    void watch_stalls(std::int64_t now_ns);
    void begin_check();
    void on_checked(const Findings& findings);

    const NodeContext& node_;
    const DiskOptions& options_;
    DiskSpace space_{node_};
    StallDetector log_writes_;
    StallDetector checks_;
    std::int64_t next_check_ns_;
    std::uint64_t check_count_ = 0;  // finished ones
    bool is_checking_ = false;
    std::uint64_t persisted_count_ = 0;
    bool has_failing_store_ = false;
    std::string directory_error_;  // of the last check
    bool is_log_damaged_ = false;
    bool is_directory_damaged_ = false;
    bool is_rewrite_due_ = false;
    int rewrites_ = 0;  // attempts since the log was last intact
    bool has_warned_ = false;
    std::optional<std::int64_t> stopping_since_ns_;
    std::uint64_t last_check_ = 0;  // the number of the check that a stop waits for
    bool is_stop_delayed_ = false;
    std::uint64_t damage_count_;
};

}  // namespace cairn::server
