// A run without faults in which an operator does everything once, in an order from the seed. The
// stores have their characters, and the idle ones are quiescent before each act.
//
// Each act has a limit in virtual time, which follows from the heartbeats and election timeouts. A
// quiescent store that nobody wakes sleeps for 10 s or more, which is beyond the limits. The stores
// with TTLs hold locks meanwhile, which must end neither early nor later than the manual says.
#pragma once

#include <cstdint>

#include "tests/sim/world.h"

namespace cairn::sim {

// All checks of a random run apply as well.
Report run_acts(std::uint64_t seed);

}  // namespace cairn::sim
