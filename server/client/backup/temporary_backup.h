// The backup of a store in a temporary file. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "raft/disk/file_system.h"
#include "server/client/api/call.h"
#include "server/client/session/session.h"

namespace cairn::client {

struct TemporaryBackup {
    std::unique_ptr<raft::File> file;  // it has no name, so a killed command leaves nothing behind
    std::uint64_t file_bytes = 0;
};

// Throws Failure if this machine can't hold a temporary file of this size.
void check_temporary_space(std::uint64_t bytes);

// Tries other nodes until the timeout.
Response<TemporaryBackup> download_temporary_backup(const std::string& store, Session session,
                                                    const std::function<void()>& on_progress);

}  // namespace cairn::client
