// A fast search for rare bytes in text.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace cairn::server {

// The position of the first byte that `is_wanted` selects, or the size of `text`. The predicate
// gets a vector of 16 bytes, so it may only consist of comparisons and logical operators.
template <class Predicate>
std::size_t find_byte(std::string_view text, Predicate is_wanted) {
    static_assert(std::endian::native == std::endian::little);
    using Block [[gnu::vector_size(16)]] = unsigned char;
    for (std::size_t at = 0; at < text.size(); at += sizeof(Block)) {
        Block block{};
        if (text.size() < sizeof block) {
            std::memcpy(&block, text.data(), text.size());
        } else {
            at = std::min(at, text.size() - sizeof block);  // the last two blocks can overlap
            std::memcpy(&block, text.data() + at, sizeof block);
        }
        const auto [low, high] = std::bit_cast<std::array<std::uint64_t, 2>>(is_wanted(block));
        if ((low | high) != 0) {
            const int bit = low != 0 ? std::countr_zero(low) : 64 + std::countr_zero(high);
            return std::min(at + static_cast<std::size_t>(bit) / 8, text.size());
        }
    }
    return text.size();
}

// What an HTTP header must not contain (RFC 9110 §5.5). Tabs are allowed. Like the next one, it
// also takes a single unsigned char.
inline constexpr auto is_control_character = [](auto c) {
    return (c < 0x20 && c != '\t') || c == 0x7f;
};

// RFC 8259 §7.
inline constexpr auto needs_json_escape = [](auto c) { return c < 0x20 || c == '"' || c == '\\'; };

}  // namespace cairn::server
