// Chooses the files of a restore. Every command that reads a backup directory or a remote uses this
// plan. A pure function, for any thread.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/backup/backup_listing.h"
#include "server/backup/point_in_time.h"

namespace cairn::server {

struct RestoreRequest {
    // By name, with the id that the store must have at `to`; none: any.
    std::map<std::string, std::optional<fsm::StoreId>> stores;
    std::optional<Moment> to;  // none: the newest moment
    // The newest moment of a cluster is its checkpoint, so that an unfinished copy mixes no times.
    // That of a single store is the end of its files.
    bool is_for_cluster = false;
};

struct StorePlan {
    enum class Verdict : std::uint8_t {
        current,     // the files give the moment that was requested
        stale,       // they may lack the last changes, or the store has no backup yet
        unreadable,  // the store can't be restored
        in_doubt,    // the moment has two meanings; only a BackupReader finds that
    };

    Verdict verdict = Verdict::current;
    Error reason = {};  // unless it is current; names the store or its directory
    std::uint64_t generation = 0;
    std::optional<MomentFiles> files = {};
    std::int64_t time_ns = 0;  // UTC; the files give the state of that time
    std::vector<std::string> warnings = {};
};

struct RestorePlan {
    std::map<std::string, StorePlan> stores;
    // The plan depends on these files, and can change when the listing has read them.
    std::vector<StoreFile> unread;
    bool needs_older_checkpoints = false;
};

RestorePlan plan_restore(const BackupListing& listing, const RestoreRequest& request);

}  // namespace cairn::server
