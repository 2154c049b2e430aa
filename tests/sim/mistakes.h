// A run with an operator's mistake: the data of a majority is deleted, replaced with an old copy or
// restored from a backup, or a backup is restored again and again, while nodes crash and links
// fail.
//
// No node may apply entries of two histories, the nodes that kept their data must not serve and
// must say why, and a restored cluster must agree on indexes that are higher than any before.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::sim {

// Returns the violation; empty: none.
std::string run_mistake(std::uint64_t seed);

}  // namespace cairn::sim
