// What writes take of one quota. Plain values, for any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

namespace cairn::fsm {

struct Growth {
    // Writes that don't grow the data always fit.
    bool fits(std::uint64_t free_bytes) const {
        return added_bytes - std::min(added_bytes, freed_bytes) <= free_bytes;
    }

    std::uint64_t added_bytes = 0;
    std::uint64_t freed_bytes = 0;
};

struct QuotaUse {
    std::string prefix;  // of a grant
    std::uint64_t free_bytes = 0;
    Growth growth;
};

}  // namespace cairn::fsm
