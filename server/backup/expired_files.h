// Finds the files in a remote that no moment within --keep needs, from their names. They accumulate
// if the remote's credentials forbid deletion. Plain functions, for any thread.
#pragma once

#include <cstdint>
#include <functional>

#include "server/backup/file_remover.h"
#include "server/backup/upload_plan.h"

namespace cairn::server {

// Returns the time (UTC) before which the backup no longer promises a restore, or 0 if there is
// none. The time is at least `keep_ns` before the backup's end.
std::int64_t expiry_time_ns(const FileSizes& remote, std::int64_t keep_ns);

// Maps each expired file to the one that makes it unnecessary. The names don't show how long an
// idle store has lasted, so `is_marked` says whether a checkpoint names the generation of a file.
// The end of each cluster's default store never expires here, because it shows which cluster may
// succeed that one.
RetiredFiles find_expired_files(const FileSizes& remote, std::int64_t expiry_ns,
                                const std::function<bool(const BackupPath&)>& is_marked);

}  // namespace cairn::server
