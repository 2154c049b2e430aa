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
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "raft/core/node.h"
#include "server/base/expected.h"
#include "server/store/semaphore.h"
#include "server/store/snapshot/log_trimmer.h"
#include "server/store/snapshot/snapshot_dependencies.h"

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
    };

    SnapshotSender(raft::Node& node, const SnapshotDependencies& dependencies,
                   const SnapshotLimits& limits, NodePermits permits, Source source)
        : node_(node),
          context_(dependencies),
          limits_(limits),
          permits_(std::move(permits)),
          source_(std::move(source)) {}

    void on_wanted(raft::NodeId peer);
    void on_reply(const raft::InstallSnapshotReply& reply);

    // The index of the oldest snapshot that a member is getting, or else raft::index_max.
    raft::Index oldest_index() const;
    // Whether a transfer keeps the file of a replaced snapshot open, and so its space on the disk.
    bool keeps_old_file() const;
    // Ends those transfers. Their members then get the newest snapshot.
    void give_up_old_files();

 private:
    // A running job has exclusive use of this struct.
    struct File {
        std::unique_ptr<raft::SnapshotReader> reader;
        std::string buffer;  // the content from buffer_offset on
        std::uint64_t buffer_offset = 0;
        Expected<> result;  // of the last job
    };
    struct Transfer {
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
        bool is_replaced = false;                   // a newer transfer to the same member has begun
        bool is_open = false;                       // its file
        bool is_given_up = false;
        std::shared_ptr<File> file = std::make_shared<File>();
    };

    Procedure<> run(std::list<Transfer>::iterator transfer);
    Procedure<> send(Transfer& transfer);
    // These return whether the transfer can go on.
    Procedure<bool> open(Transfer& transfer);
    Procedure<bool> read_ahead(Transfer& transfer);
    bool resend(Transfer& transfer);

    bool is_wanted(const Transfer& transfer) const;
    bool is_outdated(const Transfer& transfer) const;
    bool has_old_file(const Transfer& transfer) const;
    void send_chunk(const Transfer& transfer, std::uint64_t offset, std::string_view data);

    raft::Node& node_;
    const SnapshotDependencies& context_;
    const SnapshotLimits limits_;
    NodePermits permits_;
    const Source source_;
    std::list<Transfer> transfers_;
};

}  // namespace cairn::server
