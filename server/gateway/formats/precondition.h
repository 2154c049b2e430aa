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

struct IfMatch {
    enum class Kind : std::uint8_t {
        absent,
        any,      // *
        index,    // one tag; never_index if it can't match, as weak ones (W/"42") can't
        several,  // a list of tags
        malformed,
    };
    Kind kind = Kind::absent;
    fsm::Index index = 0;
    bool is_weak = false;
};

// `field` is the header's value; data() == nullptr without one.
IfMatch parse_if_match(std::string_view field);

struct IfNoneMatch {
    enum class Kind : std::uint8_t { absent, any, tags, malformed };
    Kind kind = Kind::absent;
    std::vector<fsm::Index> indexes = {};  // of tags that can match

    // Whether it matches a value with this index.
    bool names(fsm::Index index) const;
};

IfNoneMatch parse_if_none_match(std::string_view field);

}  // namespace cairn::server
