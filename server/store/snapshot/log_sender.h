// Sends members the entries that only the log on disk still has. So a slow member takes no memory
// from the writers, and needs no second snapshot.
//
// Owned by the replica, on the Raft thread; the snapshot thread reads the log. One read runs at a
// time, and its entries are sent at once. If it fails, the member gets a snapshot.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "raft/core/node.h"
#include "raft/disk/wal_entry_reader.h"
#include "server/store/semaphore.h"
#include "server/store/snapshot/snapshot_runner.h"

namespace cairn::server {

struct LogFiles {
    raft::FileSystem* files = nullptr;  // null only in tests; then every read fails
    std::string directory;
};

class LogSender {
 public:
    // A member that drops entries, because its disk or its log is full, gets them again this often.
    static constexpr std::int64_t repeat_ns = 200'000'000;

    // Arguments passed by reference must outlive the sender.
    LogSender(raft::Node& node, SnapshotRunner& runner, LogFiles log, Semaphore permits,
              const std::string& log_prefix, const std::function<void()>& request_turn)
        : node_(node),
          runner_(runner),
          log_(std::move(log)),
          permits_(std::move(permits)),
          log_prefix_(log_prefix),
          request_turn_(request_turn) {}

    void turn(std::int64_t now_ns);
    bool is_idle() const { return reader_ == nullptr; }
    // Call this when the store is deleted. A job may still be running.
    void close() { permit_.reset(); }

 private:
    // Where the reads for a member last began anew.
    struct ResendPoint {
        raft::Index index = 0;
        std::int64_t repeat_at_ns = 0;
    };

    void read(raft::NodeId member, const raft::EntryRange& wanted);
    void finish(raft::NodeId member, raft::Index first,
                raft::IoResult<std::vector<raft::Entry>> read);

    raft::Node& node_;
    SnapshotRunner& runner_;
    const LogFiles log_;
    Semaphore permits_;
    const std::string& log_prefix_;
    const std::function<void()>& request_turn_;
    Semaphore::Permit permit_;
    std::shared_ptr<raft::WalEntryReader> reader_;  // belongs to the job while one is running
    std::map<raft::NodeId, ResendPoint> restarts_;
    raft::NodeId last_member_ = 0;  // the members take turns
    std::int64_t now_ns_ = 0;
    bool is_reading_ = false;
};

}  // namespace cairn::server
