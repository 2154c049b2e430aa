// Sends members the entries that only the log on disk still has. So a slow member takes no memory
// from the writers, and needs no second snapshot.
//
// Owned by the replica, on the Raft thread; the snapshot thread reads the log. One read runs at a
// time, and its entries are sent at once. If it fails, the member gets a snapshot.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "raft/core/node.h"
#include "raft/disk/wal_entry_reader.h"
#include "server/store/semaphore.h"
#include "server/store/snapshot/snapshot_dependencies.h"

namespace cairn::server {

class LogSender {
 public:
    // A member that drops entries, because its disk or its log is full, gets them again this often.
    static constexpr std::int64_t repeat_ns = 200'000'000;

    // `node` and `log_prefix` must outlive the sender.
    LogSender(raft::Node& node, const SnapshotDependencies& dependencies, Semaphore permits,
              const std::string& log_prefix)
        : node_(node),
          context_(dependencies),
          permits_(std::move(permits)),
          log_prefix_(log_prefix) {}

    void turn(std::int64_t now_ns);
    std::int64_t next_turn_ns() const { return next_turn::each_tick_if(is_member_behind_); }
    // Call this when the store is deleted. A job may still be running.
    void close() { permit_.reset(); }

 private:
    // Where the reads for a member last began anew.
    struct ResendPoint {
        raft::Index index = 0;
        std::int64_t repeat_at_ns = 0;
    };

    Procedure<> send(raft::NodeId member, raft::EntryRange wanted);

    raft::Node& node_;
    const SnapshotDependencies& context_;
    Semaphore permits_;
    const std::string& log_prefix_;
    Semaphore::Permit permit_;
    std::map<raft::NodeId, ResendPoint> restarts_;
    raft::NodeId last_member_ = 0;  // the members take turns
    bool is_member_behind_ = false;
    bool is_reading_ = false;
};

}  // namespace cairn::server
