// Runs in which the disks have space for the data, but not for all of its past.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::sim {

// One, two or all disks are short. No overwrite is refused, also across restarts. Only a minority
// falls behind, and costs no versions. A node whose disk then fills up still gives a backup of its
// state. Returns the violation, or an empty string.
std::string run_short_disk(std::uint64_t seed);

}  // namespace cairn::sim
