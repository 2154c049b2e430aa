#include "raft/base/crc32c.h"

#include <array>
#include <cstddef>

#include "raft/core/little_endian.h"

#if defined(__x86_64__)
#include <nmmintrin.h>
#define CAIRN_CRC_INSTRUCTIONS gnu::target("sse4.2")
#elif defined(__AARCH64EL__)
#include <arm_acle.h>
#include <sys/auxv.h>
#define CAIRN_CRC_INSTRUCTIONS gnu::target("+crc")
#endif

namespace cairn::raft {
namespace {

// In this namespace, `crc` is the bare register: it is not inverted before or after.
using CrcTable = std::array<std::uint32_t, 256>;

constexpr CrcTable crc_of_byte = [] {
    constexpr std::uint32_t reflected_polynomial = 0x82F63B78;
    CrcTable table{};
    for (std::uint32_t byte = 0; byte < table.size(); ++byte) {
        std::uint32_t crc = byte;
        for (int bit = 0; bit < 8; ++bit) {
            crc = (crc >> 1U) ^ ((crc & 1U) != 0 ? reflected_polynomial : 0);
        }
        table[byte] = crc;
    }
    return table;
}();

constexpr std::uint32_t crc_by_table(std::uint32_t crc, char byte) {
    return (crc >> 8U) ^ crc_of_byte[(crc ^ static_cast<unsigned char>(byte)) & 0xFFU];
}

#ifdef CAIRN_CRC_INSTRUCTIONS

#ifdef __x86_64__
bool has_crc_instructions() {
    __builtin_cpu_init();
    return __builtin_cpu_supports("sse4.2");
}
[[CAIRN_CRC_INSTRUCTIONS]] std::uint64_t crc_of_8(std::uint64_t crc, const char* bytes) {
    return _mm_crc32_u64(crc, get_little_endian<std::uint64_t>(bytes));
}
[[CAIRN_CRC_INSTRUCTIONS]] std::uint32_t crc_of_1(std::uint32_t crc, char byte) {
    return _mm_crc32_u8(crc, static_cast<unsigned char>(byte));
}
#else
bool has_crc_instructions() {
    return (::getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}
[[CAIRN_CRC_INSTRUCTIONS]] std::uint64_t crc_of_8(std::uint64_t crc, const char* bytes) {
    return __crc32cd(static_cast<std::uint32_t>(crc), get_little_endian<std::uint64_t>(bytes));
}
[[CAIRN_CRC_INSTRUCTIONS]] std::uint32_t crc_of_1(std::uint32_t crc, char byte) {
    return __crc32cb(crc, static_cast<unsigned char>(byte));
}
#endif

// The instruction takes three cycles, but one can start in every cycle. So three neighboring lanes
// are summed at once and then joined. A CRC is linear: crc(a + b) is crc(a + zeros) ^ crc(b).
constexpr std::size_t crc_lane_bytes = 256;

// What a lane of zeros makes of each of the register's four bytes.
constexpr std::array<CrcTable, 4> crc_after_zeros = [] {
    std::array<CrcTable, 4> tables{};
    for (std::uint32_t bit = 0; bit < 32; ++bit) {
        std::uint32_t crc = 1U << bit;
        for (std::size_t i = 0; i < crc_lane_bytes; ++i) {
            crc = crc_by_table(crc, 0);
        }
        CrcTable& table = tables[bit / 8];
        const std::uint32_t highest = 1U << (bit % 8);
        for (std::uint32_t lower = 0; lower < highest; ++lower) {
            table[highest + lower] = crc ^ table[lower];
        }
    }
    return tables;
}();

std::uint64_t skip_crc_lane(std::uint64_t crc) {
    return crc_after_zeros[0][crc & 0xFFU] ^ crc_after_zeros[1][(crc >> 8U) & 0xFFU] ^
           crc_after_zeros[2][(crc >> 16U) & 0xFFU] ^ crc_after_zeros[3][crc >> 24U];
}

[[CAIRN_CRC_INSTRUCTIONS]] std::uint32_t crc_by_instructions(std::uint64_t crc,
                                                             std::string_view bytes) {
    for (; bytes.size() >= 3 * crc_lane_bytes; bytes.remove_prefix(3 * crc_lane_bytes)) {
        // All begin at 0, so that the processor needn't wait for the lanes before them.
        std::uint64_t first = 0;
        std::uint64_t second = 0;
        std::uint64_t third = 0;
        for (std::size_t i = 0; i < crc_lane_bytes; i += 8) {
            first = crc_of_8(first, &bytes[i]);
            second = crc_of_8(second, &bytes[crc_lane_bytes + i]);
            third = crc_of_8(third, &bytes[2 * crc_lane_bytes + i]);
        }
        crc = skip_crc_lane(skip_crc_lane(skip_crc_lane(crc) ^ first) ^ second) ^ third;
    }
    for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
        crc = crc_of_8(crc, bytes.data());
    }
    auto rest = static_cast<std::uint32_t>(crc);
    for (const char byte : bytes) {
        rest = crc_of_1(rest, byte);
    }
    return rest;
}

#endif

}  // namespace

std::uint32_t crc32c(std::string_view bytes, std::uint32_t previous) {
#ifdef CAIRN_CRC_INSTRUCTIONS
    static const bool has_instructions = has_crc_instructions();
    if (has_instructions) {
        return ~crc_by_instructions(~previous, bytes);
    }
#endif
    return portable_crc32c(bytes, previous);
}

std::uint32_t portable_crc32c(std::string_view bytes, std::uint32_t previous) {
    std::uint32_t crc = ~previous;
    for (const char byte : bytes) {
        crc = crc_by_table(crc, byte);
    }
    return ~crc;
}

}  // namespace cairn::raft
