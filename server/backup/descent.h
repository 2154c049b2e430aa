// Recognizes a cluster that was restored or recovered by a release before cluster version 21. Those
// don't record a cluster's ancestors.
#pragma once

#include "server/backup/backup_directory.h"

namespace cairn::server {

// Whether `candidate` has inherited something that no unrelated cluster can have: a store's random
// id, a token's random id, or a write with the same index and nanosecond. Both arguments belong to
// default stores. Blocks, and needs memory for another state.
bool descends_from(const LoadedSnapshot& candidate, BackupDirectory& generation);

}  // namespace cairn::server
