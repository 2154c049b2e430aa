// The SHA-256 at the end of a file of `etcdctl snapshot save`. Any thread; blocks.
#pragma once

#include <cstdint>

#include "raft/disk/file_system.h"
#include "server/base/expected.h"

namespace cairn::server {

// Hashes the first `bytes` of the file, and writes the result after them.
raft::IoResult<void> append_sha256(raft::File& file, std::uint64_t bytes);

// Checks that the first `bytes` are followed by their hash.
Expected<> check_appended_sha256(raft::File& file, std::uint64_t bytes);

}  // namespace cairn::server
