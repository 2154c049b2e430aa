// How a part of a store says when it needs a turn, although no message, request or job arrives.
//
// Each part in Replica::for_each_part() has next_turn_ns(). It returns a steady time, which the
// next tick after it serves, or one of these constants. The earliest time of all parts counts.
#pragma once

#include <cstdint>

namespace cairn::server::next_turn {

inline constexpr std::int64_t at_once = INT64_MIN;
inline constexpr std::int64_t each_tick = 0;
inline constexpr std::int64_t never = INT64_MAX;

constexpr std::int64_t each_tick_if(bool is_waiting) {
    return is_waiting ? each_tick : never;
}

}  // namespace cairn::server::next_turn
