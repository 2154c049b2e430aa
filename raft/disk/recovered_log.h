// Combines the newest snapshot and the log on disk at startup. A pure function.
#pragma once

#include <optional>
#include <string>

#include "raft/core/core.h"
#include "raft/disk/wal.h"

namespace cairn::raft {

struct RecoveredLog {
    CoreStart start;
    // The entries on disk don't continue the snapshot, because of a crash while it replaced the
    // log. The log on disk must be reset to begin after start.base.
    bool log_replaced = false;
};

struct RecoveryFailure {
    std::string text;  // one line
    // Entries are missing. Otherwise nothing is lost, but this version can't read them.
    bool is_damage = false;
};

// `base` and `configuration` are the newest snapshot's; without one, empty and the founders'.
// Returns nothing and fills `failure` if entries between snapshot and log are missing, or have an
// unknown format. `committed` is the data directory's; it counts only if the log has that entry.
// If the log has a checkpoint, that becomes the base, and the caller applies `start.stored`.
std::optional<RecoveredLog> recover_log(const LogPosition& base, const Configuration& configuration,
                                        WalGroupState state, RecoveryFailure& failure,
                                        const CommittedEntry& committed = {});

}  // namespace cairn::raft
