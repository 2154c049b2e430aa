// Keeps a directory, and its copy off site, seconds behind the cluster. For one thread; blocks.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "server/backup/dependencies.h"

namespace cairn::server {

struct FollowResult {
    std::vector<std::string> failures;  // why the backup lacks changes, or may lack some
    std::size_t store_count = 0;
};

// The caller has created and locked the directory. With `follows`, it returns only after a request
// to stop, or with an error that only an operator can fix.
Expected<FollowResult> run_follower(const FollowOptions& options,
                                    const BackupDependencies& dependencies);

}  // namespace cairn::server
