// Sends the newest snapshot to the members that need trimmed entries: in chunks, within a window,
// and again what was lost.
//
// A slow link looks like a loss, and duplicates would clog it. So after a silence the member gets
// only the first byte that it hasn't acknowledged. If it takes that byte, the rest was lost.
//
// Owned by the snapshot service, on the Raft thread; the snapshot thread reads the files.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "raft/core/node.h"
#include "server/store/semaphore.h"
#include "server/store/snapshot/log_trimmer.h"
#include "server/store/snapshot/snapshot_runner.h"

namespace cairn::server {

class SnapshotSender {
 public:
    // The sender's dependencies. They belong to its owner, which outlives it.
    struct Source {
        const LogTrimmer& trimmer;
        const std::string& log_prefix;
        const raft::Index& last_index;  // of the newest snapshot on disk
        const bool& is_damaged;         // that one
        std::function<void(const std::string& detail)> on_damaged;
        std::function<void()> on_begun;
        std::function<void()> request_turn;
    };

    SnapshotSender(raft::Node& node, SnapshotRunner& runner, const SnapshotLimits& limits,
                   NodePermits permits, Source source)
        : node_(node),
          runner_(runner),
          limits_(limits),
          permits_(std::move(permits)),
          source_(std::move(source)) {}

    // Resends what seems lost, and ends transfers that are done, stuck or no longer needed.
    void turn(std::int64_t now_ns);
    void on_wanted(raft::NodeId peer);
    void on_reply(const raft::InstallSnapshotReply& reply);
    // Ends all transfers. Jobs may still be running.
    void close();

    bool is_idle() const { return sending_.empty(); }
    // The index of the oldest snapshot that a member is getting, or else raft::index_max.
    raft::Index oldest_index() const;

 private:
    struct OutgoingTransfer {
        raft::NodeId peer = 0;
        raft::SnapshotMeta meta;
        raft::SnapshotContent content;
        std::uint64_t sent_offset = 0;
        std::uint64_t acknowledged_offset = 0;
        std::uint64_t furthest_offset = 0;  // ever acknowledged
        std::int64_t progress_ns = 0;       // when that last grew
        std::int64_t resent_ns = 0;
        std::map<std::uint64_t, char> first_bytes;  // of the unacknowledged chunks, by offset
        bool sent_all = false;                      // since the member last started over
        bool failed = false;     // given up after a pause, or a bad file would be retried in a loop
        bool is_opened = false;  // it has got its permit
        bool over = false;       // to be removed
        Semaphore::Permit permit;
        // While a job is reading, the rest belongs to it.
        bool reading = false;
        std::unique_ptr<raft::SnapshotReader> reader;
        std::string buffer;  // the content from buffer_offset on
        std::uint64_t buffer_offset = 0;
        std::string error;
    };

    void open_in_turn(const std::shared_ptr<OutgoingTransfer>& sending);
    void open(const std::shared_ptr<OutgoingTransfer>& sending);
    void pump(const std::shared_ptr<OutgoingTransfer>& sending);
    void read_ahead(const std::shared_ptr<OutgoingTransfer>& sending);
    bool send_chunk(OutgoingTransfer& sending, std::uint64_t offset, std::string_view data);
    void remove_ended();

    raft::Node& node_;
    SnapshotRunner& runner_;
    const SnapshotLimits limits_;
    NodePermits permits_;
    const Source source_;
    std::int64_t now_ns_ = 0;
    std::vector<std::shared_ptr<OutgoingTransfer>> sending_;
};

}  // namespace cairn::server
