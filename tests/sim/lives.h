// A run through the lives of nodes (pod.h). It begins with empty disks and `cairn init`, and the
// cluster grows to as many as seven nodes. Then disks are lost, copied, repaired and rolled back,
// members are removed, and old pods return.
//
// Two clusters must never take writes. The only copy of a committed write must never be set aside,
// and a disk that was given up must never count again. When the faults stop, every member must
// vote.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::sim {

// Returns the violation; empty: none.
std::string run_lives(std::uint64_t seed);

// The initial members have only --initial-cluster, and later ones join. Then the nodes whose bits
// are set in `wiped`, with node 1 as the lowest, restart on empty disks.
struct WipedDisks {
    std::uint64_t initial_count = 3;
    std::uint64_t size = 3;
    std::uint64_t wiped = 0;
};
std::string run_wiped_disks(std::uint64_t seed, const WipedDisks& disks);

}  // namespace cairn::sim
