// A fast search for rare bytes in text.
#pragma once

#include <cstddef>
#include <string_view>

namespace cairn::server {

// The position of the first byte that `is_wanted` selects, or the size of `text`. The predicate
// should be a few comparisons: the compiler then checks 16 bytes with one vector instruction each.
template <class Predicate>
std::size_t find_byte(std::string_view text, Predicate is_wanted) {
    constexpr std::size_t block_bytes = 16;
    std::size_t at = 0;
    for (; at + block_bytes <= text.size(); at += block_bytes) {
        unsigned char count = 0;
        for (std::size_t i = 0; i < block_bytes; ++i) {
            count += is_wanted(static_cast<unsigned char>(text[at + i])) ? 1 : 0;
        }
        if (count != 0) {
            break;
        }
    }
    while (at < text.size() && !is_wanted(static_cast<unsigned char>(text[at]))) {
        ++at;
    }
    return at;
}

// What an HTTP header must not contain (RFC 9110 §5.5). Tabs are allowed.
inline constexpr auto is_control_character = [](unsigned char c) {
    return (c < 0x20 && c != '\t') != (c == 0x7f);
};

// RFC 8259 §7. A sum needs no branches.
inline constexpr auto needs_json_escape = [](unsigned char c) {
    return (c < 0x20) + (c == '"') + (c == '\\') != 0;
};

}  // namespace cairn::server
