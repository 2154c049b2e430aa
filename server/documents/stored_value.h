// A value as the command line has read it from a cluster. Plain values, for any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "fsm/marks.h"

namespace cairn::client {

struct StoredValue {
    std::string bytes;
    std::uint64_t index = 0;
    std::string lease;  // empty: none
    bool expires = false;
    bool is_lock = false;
    fsm::ValueType type = fsm::ValueType::unknown;
};

// By the rest of the name after the prefix.
using StoredValues = std::map<std::string, StoredValue>;

// An empty value whose name ends with a slash, which is how Consul marks a folder. It is neither a
// file nor a variable. `rest` is the name after the prefix of a folder.
inline bool is_folder_marker(const std::string& rest, const std::string& bytes) {
    return bytes.empty() && (rest.empty() || rest.ends_with('/'));
}

}  // namespace cairn::client
