// Finds out when each store existed, and reads as little of a backup of all stores as it can. For
// one thread; blocks. Needs memory for the default store.
#pragma once

#include "server/backup/backup_listing.h"
#include "server/backup/point_in_time.h"

namespace cairn::server {

// Reads nothing: a store counts as existing from the start of a generation to the end of its files.
// That is too short if the backup was down when the store was created or deleted.
StoreLifetimes guess_lifetimes(const BackupListing& listing);

// Corrects the guess from the catalog. It replays the default store from its newest base, and from
// each one in whose span a guessed lifetime begins or ends, or the .since time lies. So it misses
// only a store that has no files at all. It fails only if the remote as a whole does.
Expected<StoreLifetimes> read_lifetimes(BackupListing& listing);

}  // namespace cairn::server
