// Runs with idle stores, restarts, frozen processes, sleep and wrong clocks. They judge by the
// simulation's true clock, in `default` and in a store that quiesces.
//
// The functions return the violation, or an empty string.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::sim {

// No value expires early. None is later than the time in which all nodes were down, plus 5 s.
std::string run_expiry(std::uint64_t seed);

// No lock ends early if all clocks of its leader had stopped just before, and a crash follows.
std::string run_paused_leader(std::uint64_t seed);

// Times and durations find the values by their stamps, also after a machine's pause. A `forget`
// finds the same, or refuses after a jump. The expiry time of a past change stays the same.
std::string run_moments(std::uint64_t seed);

}  // namespace cairn::sim
