// A run with a sick follower under a steady load: its links or its disk are slow, it keeps
// freezing, it can't write snapshots, or it returns after a long time over a slow link.
//
// The majority must keep the pace that it has while that follower is dead. Once it is well, the
// follower must catch up, with at most one snapshot.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::sim {

// Returns the violation; empty: none.
std::string run_sick_member(std::uint64_t seed);

}  // namespace cairn::sim
