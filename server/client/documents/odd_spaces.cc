#include "server/client/documents/odd_spaces.h"

#include <array>
#include <cstdint>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"

namespace cairn::client {
namespace {

struct OddSpaces {
    char32_t first;
    char32_t last;
    const char* name;
};

constexpr const char* no_break_space = "a no-break space";
constexpr const char* unusual_space = "an unusual space";
constexpr const char* invisible_character = "an invisible character";

constexpr auto odd_space_ranges = std::to_array<OddSpaces>({{0x000b, 0x000b, "a vertical tab"},
                                                            {0x00a0, 0x00a0, no_break_space},
                                                            {0x00ad, 0x00ad, "a soft hyphen"},
                                                            {0x061c, 0x061c, invisible_character},
                                                            {0x1680, 0x1680, unusual_space},
                                                            {0x180e, 0x180e, invisible_character},
                                                            {0x2000, 0x200a, unusual_space},
                                                            {0x200b, 0x200f, invisible_character},
                                                            {0x2028, 0x202e, invisible_character},
                                                            {0x202f, 0x202f, no_break_space},
                                                            {0x205f, 0x205f, unusual_space},
                                                            {0x2060, 0x206f, invisible_character},
                                                            {0x2800, 0x2800, unusual_space},
                                                            {0x3000, 0x3000, "a full-width space"},
                                                            {0x3164, 0x3164, unusual_space},
                                                            {0xfeff, 0xfeff, "a byte order mark"}});

}  // namespace

std::optional<std::string> odd_space_at_start(std::string_view text) {
    if (text.empty() || (text.front() >= ' ' && text.front() <= '~')) {
        return std::nullopt;
    }
    const fsm::DecodedCharacter character = fsm::decode_utf8(text);
    for (const auto& [first, last, name] : odd_space_ranges) {
        if (character.valid && character.code_point >= first && character.code_point <= last) {
            return fmt::format("{} (U+{:04X})", name, std::uint32_t{character.code_point});
        }
    }
    return std::nullopt;
}

std::optional<std::string> odd_space_at_edge(std::string_view text) {
    if (auto name = odd_space_at_start(text); name || text.empty()) {
        return name;
    }
    std::size_t last = text.size() - 1;
    while (last > 0 && (static_cast<unsigned char>(text[last]) & 0xc0U) == 0x80) {
        --last;
    }
    return odd_space_at_start(text.substr(last));
}

std::optional<std::string> first_odd_space(std::string_view text) {
    for (; !text.empty(); text.remove_prefix(1)) {
        if (auto name = odd_space_at_start(text)) {
            return name;
        }
    }
    return std::nullopt;
}

}  // namespace cairn::client
