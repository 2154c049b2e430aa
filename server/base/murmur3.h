// MurmurHash3 for x86 with 32 bits and seed 0. It is only for results that other programs must be
// able to repeat; it doesn't resist chosen input. Any thread.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn::server {

constexpr std::uint32_t murmur3_32(std::string_view bytes) {
    std::uint32_t hash = 0;
    for (std::size_t at = 0; at < bytes.size(); at += 4) {
        const std::string_view part = bytes.substr(at, 4);
        std::uint32_t block = 0;
        for (std::size_t i = 0; i < part.size(); ++i) {
            block |= std::uint32_t{static_cast<unsigned char>(part[i])} << (8 * i);
        }
        hash ^= std::rotl(block * 0xcc9e2d51U, 15) * 0x1b873593U;
        hash = part.size() == 4 ? std::rotl(hash, 13) * 5 + 0xe6546b64U : hash;
    }
    hash ^= static_cast<std::uint32_t>(bytes.size());
    hash = (hash ^ (hash >> 16)) * 0x85ebca6bU;
    hash = (hash ^ (hash >> 13)) * 0xc2b2ae35U;
    return hash ^ (hash >> 16);
}

static_assert(murmur3_32("The quick brown fox jumps over the lazy dog") == 0x2e4ff723);
static_assert(murmur3_32("\xff\xff\xff\xff") == 0x76293b50);

}  // namespace cairn::server
