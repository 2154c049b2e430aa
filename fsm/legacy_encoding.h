// How backups in older formats carry facts for which those formats have no field. Old releases
// refuse an unknown field, so each fact is in a place that they accept and ignore.
//
// Add nothing here: a new fact is an Extension of the catalog. Pure functions for any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/stores/suspension.h"
#include "fsm/types.h"

namespace cairn::fsm::legacy {

// Before suspension_version, a fenced_index up to this one stands for a suspension. No reservation
// has so low an index.
constexpr Index suspension_fence_max = 2;
Index fence_of(const Suspension& suspension);
// Returns nullopt for an ordinary fence. The result lacks the details of a move.
std::optional<Suspension> suspension_of(Index fence);

// Before extensions_version, ancestors are among the sorted hashes of former store names.
bool has_ancestor(const std::vector<std::uint64_t>& former_names, std::uint64_t founding_id);
void add_ancestor(std::vector<std::uint64_t>& former_names, std::size_t count_max,
                  std::uint64_t founding_id);

// In a backup of a format before cluster_backup_version, a store's name replaces the Raft address
// of the first member. Returns that name, or an empty string for a real address.
std::string store_name_in(std::string_view address);

}  // namespace cairn::fsm::legacy
