// Backup files that clients send to this node in pieces, to create stores from them.
//
// Owned by the node, on the Raft thread; the snapshot thread writes the files. They aren't synced,
// and the next start deletes them.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/base/duration.h"
#include "server/node/resources/history_space.h"

namespace cairn::server {

class Uploads {
 public:
    struct Upload {
        std::string path;         // empty: there is no such upload
        std::uint64_t bytes = 0;  // with the pieces that are being written
        std::int64_t used_ns = 0;
    };

    static constexpr std::size_t uploads_max = 256;
    static constexpr std::int64_t idle_ns_max = 600 * ns_per_s;
    static constexpr std::int64_t short_idle_ns_max = 30 * ns_per_s;
    // An upload that has been idle this long gives way to one that would be refused.
    static constexpr std::int64_t abandoned_ns = 10 * ns_per_s;

    Uploads(const NodeContext& node, const HistorySpace& space) : node_(node), space_(space) {}

    void submit(AskedPointer<UploadPiece> asked, std::int64_t now_ns);
    // The caller passes its path to remove() later.
    Upload take(std::uint64_t id);
    void remove(const std::string& path);
    // Deletes the upload, if there is one.
    void discard(std::uint64_t id);
    // Applies short_idle_ns_max until no upload is left, because one may have a forgotten value.
    void expire_early() { expires_early_ = true; }
    void tick(std::int64_t now_ns);
    // The size of those that haven't been taken.
    std::uint64_t bytes() const;

 private:
    // Returns whether there were any.
    bool remove_idle_since(std::int64_t steady_ns);

    const NodeContext& node_;
    const HistorySpace& space_;
    std::map<std::uint64_t, Upload> uploads_;
    std::vector<std::string> unremoved_;  // paths; the snapshot thread's queue was full
    std::uint64_t file_count_ = 0;
    std::uint64_t idle_removals_ = 0;
    std::uint64_t refused_id_ = 0;  // for the disk; its client retries, and needs the same reason
    bool expires_early_ = false;
};

StoreOutcome missing_upload();

}  // namespace cairn::server
