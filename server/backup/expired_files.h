// Finds the files in a remote that no moment within --keep needs, from their names. They pile up if
// the key can't delete. Plain functions, for any thread.
#pragma once

#include <cstdint>
#include <functional>

#include "server/backup/file_remover.h"
#include "server/backup/upload_plan.h"

namespace cairn::server {

// Returns the time (UTC) before which the backup itself has given up its moments, and which is at
// least `keep_ns` before its end. 0: there is none.
std::int64_t expiry_time_ns(const FileSizes& remote, std::int64_t keep_ns);

// Maps each such file to the one that makes it unnecessary. The names don't show how long an idle
// store has lasted, so `is_marked` says whether a checkpoint names the generation of a file. The
// end of each cluster's default store never expires here, because it shows which may follow.
RetiredFiles find_expired_files(const FileSizes& remote, std::int64_t expiry_ns,
                                const std::function<bool(const BackupPath&)>& is_marked);

}  // namespace cairn::server
