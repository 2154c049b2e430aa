// `cairn lock` and `cairn elect`: run a command while this process holds a value that expires.
//
// The command and all that it started end before the value is released or can expire, unless the
// whole machine stands still for so long. Then the index of the value, which the command gets as
// CAIRN_LOCK_INDEX, tells old holders from new ones.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "server/client/session/session.h"

namespace cairn::client {

constexpr int exit_lock_lost = 125;  // or not obtained in time

// What a holder does when it can't renew, in nanoseconds since it began its last successful
// request. The value expires after the whole ttl at the earliest, because nodes count from when
// they got it.
struct LockTimes {
    std::int64_t renew_ns;
    std::int64_t terminate_ns;  // SIGTERM
    std::int64_t kill_ns;       // SIGKILL
};
constexpr LockTimes lock_times(std::int64_t ttl_ns) {
    return {ttl_ns / 4, ttl_ns / 3 * 2, ttl_ns / 6 * 5};
}

struct LockOptions {
    bool is_election = false;  // waits however long it takes, and again after a loss
    std::string name;
    std::string value;  // what others see of an election's leader
    std::string ttl = "15s";
    std::chrono::milliseconds wait{0};
    std::vector<std::string> command;
};

// For the main thread; blocks. Returns the exit status.
int run_with_lock(const LockOptions& options, Session& session);

}  // namespace cairn::client
