// Works out when the whole cluster can be restored: that needs the default store, and every store
// that existed then. Plain functions, for any thread.
#pragma once

#include <string>
#include <vector>

#include "server/backup/backup_listing.h"
#include "server/backup/point_in_time.h"

namespace cairn::server {

struct MissingPeriod {
    std::string store;
    BackupPeriod period;
    // Releases before cluster version 21 delete expired files without raising the .since time.
    bool may_have_expired = false;
};

struct ClusterPeriods {
    std::vector<BackupPeriod> restorable;
    // This omits unavoidable gaps: those at the start and end of a cluster's backup,
    // transitions (checkpoint.h), and those that `cairn forget` has caused.
    std::vector<MissingPeriod> missing;
};

// The result is sorted, and has no overlaps.
std::vector<BackupPeriod> periods_without(const std::vector<BackupPeriod>& periods,
                                          const std::vector<BackupPeriod>& removed);

// `lifetimes` come from verifying all generations of the default store, or from store_lifetimes.h.
ClusterPeriods find_cluster_periods(const BackupListing& listing, const StoreLifetimes& lifetimes);

}  // namespace cairn::server
