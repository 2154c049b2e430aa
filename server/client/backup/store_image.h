// The backup of a suspended store in a temporary file, for copying and comparing it. For the main
// thread; blocks.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "fsm/state_machine.h"
#include "raft/disk/file_system.h"
#include "server/client/api/call.h"
#include "server/client/session/session.h"

namespace cairn::client {

struct StoreImage {
    std::unique_ptr<raft::File> file;  // it has no name, so a killed command leaves nothing behind
    std::uint64_t file_bytes = 0;
    std::uint64_t digest = 0;  // content_digest()
};

// Covers what a restore must keep: the values with their revisions and leases, and the tokens that
// don't expire. O(n).
std::uint64_t content_digest(const fsm::StateMachine& state);

// Returns what keeps this machine from holding a temporary file of this size, or an empty string.
std::string check_temporary_space(std::uint64_t bytes);

// Loads the whole store into memory for a moment.
Response<StoreImage> download_image(const std::string& store, Session session);

}  // namespace cairn::client
