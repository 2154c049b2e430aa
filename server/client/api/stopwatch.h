// Measures time that also passes on the nodes while this machine stands still. For any thread.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/base/clock.h"

namespace cairn::client {

struct Stopwatch {
    std::int64_t steady_ns = server::system_clock().steady_ns();
    std::int64_t utc_ns = server::system_clock().utc_ns();

    // Includes sleep, and ignores corrections of the wall clock.
    std::int64_t elapsed_ns() const { return server::system_clock().steady_ns() - steady_ns; }
    // Only the wall clock may show that a virtual machine was paused, so its jumps count here.
    std::int64_t at_most_ns() const {
        return std::max(elapsed_ns(), server::system_clock().utc_ns() - utc_ns);
    }
};

}  // namespace cairn::client
