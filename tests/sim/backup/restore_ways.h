// Reads a simulated bucket as the commands do. Checks throw a Violation.
#pragma once

#include <optional>

#include "tests/sim/backup/model_cluster.h"

namespace cairn::sim {

// The bucket, as `cairn restore REMOTE` sees it on another machine.
class RemoteView {
 public:
    RemoteView(SimBucket::Content& content, const BackupClock& clock);
    server::BackupListing& open(const std::set<std::string>& skipped = {});
    bool has_failed() const { return !files_.status(); }

 private:
    SimBackupDisk disk_;
    SimBucket client_;
    server::RemoteFiles files_;
    std::optional<server::BackupListing> listing_;
};

// Damages a copy of the bucket, and requires that verify, restore and store restore agree about it,
// as a directory and as a remote.
void compare_ways_to_restore(const SimBucket::Content& content, const ModelCluster& cluster,
                             const BackupClock& clock, Random random);

}  // namespace cairn::sim
