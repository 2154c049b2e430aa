// UTF-8, and which names a value may have. Pure functions, for any thread; any bytes may come in.
//
// The gateway and the state machine use the same rules, so that what one accepts the other stores.
// Nothing is normalized: names are compared byte by byte.
#pragma once

#include <cstddef>
#include <string_view>

#include "fsm/types.h"

namespace cairn::fsm {

struct DecodedCharacter {
    char32_t code_point = 0;
    std::size_t size_bytes = 1;
    bool valid = false;  // false: not UTF-8; skip size_bytes and go on
};

// The character at the front of `text`, which is not empty. Overlong forms, surrogates and anything
// beyond U+10FFFF are not valid.
DecodedCharacter decode_utf8(std::string_view text);

// How many bytes at the front are valid UTF-8.
std::size_t valid_utf8_prefix(std::string_view bytes);

inline bool is_valid_utf8(std::string_view bytes) {
    return valid_utf8_prefix(bytes) == bytes.size();
}

inline bool is_valid_comment(std::string_view text) {
    return text.size() <= comment_bytes_max && is_valid_utf8(text);
}

constexpr std::size_t name_bytes_max = 512;
constexpr std::size_t any_name_bytes_max = 4096;

// A name that a path can have, and the only kind before cluster version 10: 1 to 512 bytes of valid
// UTF-8 without control characters (C0, DEL, C1), in which no segment between slashes is empty, "."
// or "..".
bool valid_name(std::string_view name);
// How a valid name can start. Also empty.
bool valid_prefix(std::string_view prefix);

// The same for what a cluster can store: from version 10 on, any 1 to 4,096 bytes.
bool is_storable_name(std::string_view name, Version version = latest_version);
bool is_storable_prefix(std::string_view prefix, Version version = latest_version);
// The first cluster version that can store it; 0: any.
Version version_of_name(std::string_view name);
Version version_of_prefix(std::string_view prefix);

}  // namespace cairn::fsm
