// `cairn backup --follow` and `--all-stores`: keep a directory seconds behind the cluster.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/client/session/session.h"

namespace cairn::client {

struct FollowOptions {
    std::string directory;
    std::optional<std::int64_t> keep_ns;  // none: nothing is deleted
    bool follows = false;                 // otherwise it ends once the directory is up to date
    bool all_stores = false;
    bool accepts_new_cluster = false;
    std::string copy_to;  // a path of rclone; empty: none
    std::string after;    // a shell command that copies the directory; empty: none
    std::int64_t after_interval_ns = 60'000'000'000;  // applies to `copy_to` and `after`
    std::string stamp_file;                           // see write_stamp(); empty: none
};

// With `follows`, waits for nodes that are down, however long. Ends at SIGTERM or SIGINT, when the
// directory can't be written, or when all nodes refuse for a reason that only an operator can
// remove. For the main thread, before others start; blocks. Returns the exit status.
int follow_backup(const FollowOptions& options, Session& session);

}  // namespace cairn::client
