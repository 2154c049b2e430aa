// If-Match and If-None-Match (RFC 9110 §13.1), whose entity tags are indexes: "42", or just 42.
//
// Pure functions for any thread; any bytes may come in. Entity tags that can't be an index ("abc",
// "0", "042", more than 64 bits) are valid and match nothing.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "fsm/state_machine.h"

namespace cairn::server {

// No value has this index. (0 means any index to the state machine.)
constexpr fsm::Index never_index = UINT64_MAX;

struct EntityTag {
    fsm::Index index = never_index;
    bool weak = false;  // W/"42"
};

struct Precondition {
    enum class Kind : std::uint8_t { absent, any, tags, malformed };

    // For If-None-Match: whether it matches a value with this index.
    bool names(fsm::Index index) const;
    // For If-Match with at most one tag: the index that the value must have, or 0 for any.
    fsm::Index required_index() const;
    bool is_weak() const { return !tags.empty() && tags.front().weak; }

    Kind kind = Kind::absent;
    std::vector<EntityTag> tags = {};
};

// `field` is the header's value; data() == nullptr without one.
Precondition parse_precondition(std::string_view field);

}  // namespace cairn::server
