#include "raft/base/crc32c.h"

#include <array>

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

[[CAIRN_CRC_INSTRUCTIONS]] std::uint32_t crc_by_instructions(std::uint64_t crc,
                                                             std::string_view bytes) {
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
