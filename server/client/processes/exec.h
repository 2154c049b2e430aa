// `cairn watch --exec`: runs a shell command for each value, one after the other.
//
// What a run leaves in the background goes on until the watch ends.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"

namespace cairn::client {

// --retry holds at most this much of messages.
constexpr std::size_t retried_bytes_max = std::size_t{64} << 20U;

// `last` is 0 before the first retry.
constexpr std::chrono::milliseconds next_retry_pause(std::chrono::milliseconds last) {
    return std::clamp(last * 2, std::chrono::milliseconds(500), std::chrono::milliseconds(30'000));
}

struct ExecOptions {
    Subscribe stream;
    std::uint64_t limit = 0;  // messages; 0: none
    std::string script;
    bool retry = false;
    bool per_transaction = false;
    std::chrono::milliseconds stop_timeout{10'000};  // from SIGTERM to SIGKILL
};

// For the main thread; blocks. Returns the exit status, unless a signal ends the process.
int watch_and_exec(const ExecOptions& options, const Session& session);

}  // namespace cairn::client
