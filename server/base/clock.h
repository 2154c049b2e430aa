// The replica's clock, which the simulation replaces.
#pragma once

#include <cstdint>

namespace cairn::server {

class Clock {
 public:
    virtual ~Clock() = default;
    // For deadlines and the log's time: never goes back, and advances while the machine sleeps.
    virtual std::int64_t steady_ns() = 0;
    // The wall clock, since 1970; may jump. Only for times of day.
    virtual std::int64_t utc_ns() = 0;
    // Processes with the same id have the same steady clock; 0: unknown.
    virtual std::uint64_t boot_id() { return 0; }
};

// The machine's clocks (CLOCK_BOOTTIME, CLOCK_REALTIME).
Clock& system_clock();

// A loop that serves many clients lets the event loop do other work after this time. Limits for the
// number of steps aren't enough: one step can cost a thousand times as much as another.
inline constexpr std::int64_t turn_ns_max = 2'000'000;

}  // namespace cairn::server
