// A backup that comes through a pipe. Snapshots are read out of order and twice, so this keeps the
// bytes in memory; a temporary file would leave all values on a disk that may not be meant for
// them.
//
// For the main thread; blocks.
#pragma once

#include <memory>
#include <string>

#include "raft/disk/file_system.h"
#include "server/base/expected.h"

namespace cairn::server {

// "-" for standard input, or a path that can't be read out of order, such as a named pipe.
bool is_piped(const std::string& path);

// Reads to the end, or only the beginning of what is no snapshot. The result opens these bytes for
// reading under any name, and does nothing else.
Expected<std::unique_ptr<raft::FileSystem>> read_piped_file(const std::string& path);

}  // namespace cairn::server
