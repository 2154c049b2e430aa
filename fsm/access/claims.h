// The claims of an outside identity, or those that a token demands. Plain values, for any thread.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <utility>

namespace cairn::fsm {

// A name and a value. The name of a nested claim, or of one that starts with a slash, is its JSON
// pointer. A number or a boolean is its JSON text, and a list is one claim for each element.
using Claim = std::pair<std::string, std::string>;
using Claims = std::set<Claim>;

inline std::size_t claim_bytes(const Claims& claims) {
    std::size_t bytes = 0;
    for (const auto& [name, value] : claims) {
        bytes += name.size() + value.size();
    }
    return bytes;
}

}  // namespace cairn::fsm
