// Works out when the whole cluster can be restored: that needs the default store, and every store
// that existed then. Plain functions, for any thread.
#pragma once

#include <string>
#include <vector>

#include "server/backup/backup_listing.h"
#include "server/backup/point_in_time.h"

namespace cairn::server {

// How long a running backup may take to notice a new or deleted store.
inline constexpr std::int64_t unnoticed_ns_max = 5'000'000'000;

struct MissingPeriod {
    std::string store;
    BackupPeriod period;
    // Releases before cluster version 21 delete expired files without raising the .since time.
    bool may_have_expired = false;
};

struct ClusterPeriods {
    std::vector<BackupPeriod> restorable;
    // This omits unavoidable gaps: those at the start and end of a cluster's backup, and those no
    // longer than unnoticed_ns_max.
    std::vector<MissingPeriod> missing;
};

// `lifetimes` come from verifying all generations of the default store.
ClusterPeriods find_cluster_periods(const BackupListing& listing, const StoreLifetimes& lifetimes);

}  // namespace cairn::server
