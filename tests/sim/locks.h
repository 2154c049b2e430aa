// A run in which workers wait for two locks, while leaders change, nodes crash or freeze, and
// connections break. Workers hang up, and repeat their keys on other nodes. In some runs, others
// create without waiting, as clients of earlier releases do.
//
// A lock must never have two holders, and a key must never create it twice. While the faults allow
// it, a lock must not stay free while somebody waits, and waiters must keep their order.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::sim {

// Returns the violation, or an empty string.
std::string run_locks(std::uint64_t seed);

}  // namespace cairn::sim
