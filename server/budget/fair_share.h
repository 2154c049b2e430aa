// The rule by which stores and users share whatever a node has too little of: the largest holder
// gives way first, and one that holds nothing takes nothing from the others.
//
// Pure functions, for any thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace cairn::server {

// Identifies a client that shares the limits with others; see Caller::user().
using UserId = std::uint64_t;

// For what can't be taken back: a holder may grow while it has at most `factor` times what stays
// free, so the others find capacity. That is the dynamic threshold of network switches (Choudhury
// and Hahne, 1998). `own` is a part of `all`; neither includes `more`.
inline bool is_fair_share(std::size_t own, std::size_t all, std::size_t more, std::size_t limit,
                          std::size_t factor) {
    return all + more <= limit && own / factor <= limit - all - more;
}

// What a holder can grow to under that rule while the others hold `others`.
inline std::size_t fair_share(std::size_t others, std::size_t limit, std::size_t factor) {
    return (limit - std::min(others, limit)) / (factor + 1) * factor;
}

// For what can be taken back, such as a cache: the size to which the largest holders must shrink so
// that all fit into the limit (max-min fairness). UINT64_MAX if they fit already.
inline std::uint64_t fair_level(std::vector<std::uint64_t> sizes, std::uint64_t limit) {
    std::ranges::sort(sizes);
    for (std::size_t i = 0; i < sizes.size(); limit -= sizes[i++]) {
        if (const std::uint64_t level = limit / (sizes.size() - i); sizes[i] > level) {
            return level;
        }
    }
    return UINT64_MAX;
}

}  // namespace cairn::server
