#include "server/client/terminal/line_excerpt.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"

namespace cairn::client {
namespace {

constexpr std::size_t excerpt_bytes_max = 200;  // of a whole line, or of one difference
constexpr std::size_t excerpt_context_bytes = 40;
constexpr std::size_t excerpt_differences_max = 20;

struct ByteRange {
    std::size_t begin;
    std::size_t end;
};

// How many bytes of each text come before they agree again; all, if they don't do so soon.
std::pair<std::size_t, std::size_t> distance_to_agreement(std::string_view a, std::string_view b) {
    constexpr std::size_t anchor_bytes = 32;
    constexpr std::size_t search_bytes = 4096;
    // In repetitive text, a replacement is more likely than a shift.
    for (std::size_t at = 0; at < anchor_bytes && at + anchor_bytes <= std::min(a.size(), b.size());
         ++at) {
        if (a.substr(at, anchor_bytes) == b.substr(at, anchor_bytes)) {
            return {at, at};
        }
    }
    for (std::size_t at = 0; at + anchor_bytes <= std::min(a.size(), search_bytes); at += 8) {
        const std::size_t found = b.substr(0, search_bytes).find(a.substr(at, anchor_bytes));
        if (found != std::string_view::npos) {
            return {at, found};
        }
    }
    return {a.size(), b.size()};
}

// Where `line` differs from `other`; a range is empty where only `other` has bytes. The last range
// covers the rest if there are too many.
std::vector<ByteRange> differing_ranges(std::string_view line, std::string_view other) {
    std::vector<ByteRange> ranges;
    for (std::size_t at = 0; line != other;) {
        const auto equal =
            static_cast<std::size_t>(std::ranges::mismatch(line, other).in1 - line.begin());
        line.remove_prefix(equal);
        other.remove_prefix(equal);
        while (!line.empty() && !other.empty() && line.back() == other.back()) {
            line.remove_suffix(1);
            other.remove_suffix(1);
        }
        const auto [own, others] = ranges.size() + 1 < excerpt_differences_max
                                       ? distance_to_agreement(line, other)
                                       : std::pair(line.size(), other.size());
        ranges.push_back({at + equal, at + equal + own});
        at += equal + own;
        line.remove_prefix(own);
        other.remove_prefix(others);
    }
    return ranges;
}

// Spaces, characters without a width, and accents that make one letter look like another.
bool is_hard_to_see(char32_t code_point) {
    constexpr auto ranges = std::to_array<std::pair<char32_t, char32_t>>({{0xa0, 0xa0},
                                                                          {0xad, 0xad},
                                                                          {0x300, 0x36f},
                                                                          {0x180e, 0x180e},
                                                                          {0x2000, 0x200d},
                                                                          {0x202f, 0x202f},
                                                                          {0x205f, 0x2064},
                                                                          {0x3000, 0x3000},
                                                                          {0xfe00, 0xfe0f},
                                                                          {0xe0000, 0xe01ef}});
    return std::ranges::any_of(ranges, [code_point](const auto& range) {
        return code_point >= range.first && code_point <= range.second;
    });
}

std::string visible_text(std::string_view text, bool doubles_backslashes) {
    std::string shown;
    while (!text.empty()) {
        const server::DecodedCharacter character = server::decode_utf8(text);
        if (is_hard_to_see(character.code_point)) {
            shown += fmt::format("\\u{:04x}", static_cast<std::uint32_t>(character.code_point));
        } else {
            shown += doubles_backslashes && text.front() == '\\' ? "\\" : "";
            shown += server::printable(text.substr(0, character.size_bytes));
        }
        text.remove_prefix(character.size_bytes);
    }
    return shown;
}

std::size_t character_start(std::string_view text, std::size_t at) {
    while (at < text.size() && (static_cast<unsigned char>(text[at]) >> 6U) == 2) {
        --at;
    }
    return std::min(at, text.size());
}

std::vector<ByteRange> shown_ranges(std::string_view line, std::string_view other) {
    if (line.size() <= excerpt_bytes_max || line == other || other.empty()) {
        return {{0, excerpt_bytes_max}};
    }
    // The start of a line says which one it is.
    std::vector<ByteRange> shown{{0, excerpt_context_bytes}};
    const auto around = [&](std::size_t begin, std::size_t end) {
        shown.push_back(
            {begin - std::min(begin, excerpt_context_bytes), end + excerpt_context_bytes});
    };
    for (const ByteRange range : differing_ranges(line, other)) {
        around(range.begin, std::min(range.end, range.begin + excerpt_bytes_max));
        around(range.end, range.end);
    }
    return shown;
}

}  // namespace

std::string line_excerpt(std::string_view line, std::string_view other) {
    // Otherwise a tab would look like a backslash and a "t".
    const auto [own, others] = std::ranges::mismatch(line, other);
    const bool is_ambiguous = own != line.end() && *own == '\\' && others != other.end() &&
                              (*others < ' ' || *others > '~');
    std::string text;
    std::size_t done = 0;
    for (const ByteRange range : shown_ranges(line, other)) {
        const std::size_t begin = std::max(done, character_start(line, range.begin));
        const std::size_t end = std::max(begin, character_start(line, range.end));
        text += begin > done ? "…" : "";
        text += visible_text(line.substr(begin, end - begin), is_ambiguous);
        done = end;
    }
    return done < line.size() ? text + "…" : text;
}

}  // namespace cairn::client
