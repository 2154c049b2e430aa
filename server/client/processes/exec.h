// `cairn watch --exec`: runs a shell command for each value, one after the other.
//
// What a run leaves in the background goes on until the watch ends.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"

namespace cairn::client {

struct ExecOptions {
    Subscribe stream;
    std::uint64_t limit = 0;  // messages; 0: none
    std::string script;
    bool retry = false;
    bool per_transaction = false;
    std::vector<std::string> defaults;               // further prefixes for `per_transaction`
    std::chrono::milliseconds stop_timeout{10'000};  // from SIGTERM to SIGKILL
};

// For the main thread; blocks. Returns the exit status, unless a signal ends the process.
int watch_and_exec(const ExecOptions& options, const Session& session);

}  // namespace cairn::client
