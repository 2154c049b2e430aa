#include "server/client/terminal/line_diff.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"

namespace cairn::client {
namespace {

using TextLines = std::span<const std::string_view>;

constexpr std::size_t diff_context_lines = 2;
constexpr std::size_t diff_lines_max = 100;
// Each line takes about 60 bytes of memory.
constexpr std::size_t diff_compared_lines_max = 500'000;
// Beyond this, the changed middle is shown as removed and added whole.
constexpr std::size_t diff_table_cells_max = 4'000'000;

constexpr std::size_t excerpt_bytes_max = 200;  // of a whole line, or of one difference
constexpr std::size_t excerpt_context_bytes = 40;
constexpr std::size_t excerpt_differences_max = 20;

struct DiffLine {
    char sign;
    std::string_view text;  // with its line end, if it has one
};

std::vector<std::string_view> lines_with_ends(std::string_view text) {
    std::vector<std::string_view> lines;
    while (!text.empty()) {
        const std::size_t size = std::min(text.find('\n'), text.size() - 1) + 1;
        lines.push_back(text.substr(0, size));
        text.remove_prefix(size);
    }
    return lines;
}

void append_lines(char sign, TextLines lines, std::vector<DiffLine>& diff) {
    for (const std::string_view line : lines) {
        diff.push_back({sign, line});
    }
}

// By the longest common subsequence.
void append_aligned(TextLines before, TextLines after, std::vector<DiffLine>& diff) {
    std::size_t i = 0;
    std::size_t j = 0;
    const std::size_t width = after.size() + 1;
    if ((before.size() + 1) * width <= diff_table_cells_max) {
        std::vector<std::uint16_t> common((before.size() + 1) * width);
        for (std::size_t row = before.size(); row-- > 0;) {
            for (std::size_t column = after.size(); column-- > 0;) {
                const std::size_t cell = row * width + column;
                common[cell] = before[row] == after[column]
                                   ? static_cast<std::uint16_t>(common[cell + width + 1] + 1)
                                   : std::max(common[cell + width], common[cell + 1]);
            }
        }
        while (i < before.size() && j < after.size()) {
            if (before[i] == after[j]) {
                diff.push_back({' ', before[i++]});
                ++j;
            } else if (common[(i + 1) * width + j] >= common[i * width + j + 1]) {
                diff.push_back({'-', before[i++]});
            } else {
                diff.push_back({'+', after[j++]});
            }
        }
    }
    append_lines('-', before.subspan(i), diff);
    append_lines('+', after.subspan(j), diff);
}

// These two count equal bytes of texts, or equal lines.
std::size_t common_head_size(const auto& a, const auto& b) {
    return static_cast<std::size_t>(std::ranges::mismatch(a, b).in1 - a.begin());
}

std::size_t common_tail_size(const auto& a, const auto& b) {
    return static_cast<std::size_t>(
        std::mismatch(a.rbegin(), a.rend(), b.rbegin(), b.rend()).first - a.rbegin());
}

std::vector<DiffLine> compare_lines(TextLines before, TextLines after) {
    const std::size_t head = common_head_size(before, after);
    const std::size_t tail = common_tail_size(before.subspan(head), after.subspan(head));
    std::vector<DiffLine> diff;
    append_lines(' ', before.first(head), diff);
    append_aligned(before.subspan(head, before.size() - head - tail),
                   after.subspan(head, after.size() - head - tail), diff);
    append_lines(' ', before.last(tail), diff);
    return diff;
}

bool is_near_change(std::span<const DiffLine> diff, std::size_t at) {
    const std::size_t begin = at - std::min(at, diff_context_lines);
    const std::size_t end = std::min(at + diff_context_lines + 1, diff.size());
    return std::ranges::any_of(diff.subspan(begin, end - begin),
                               [](const DiffLine& line) { return line.sign != ' '; });
}

std::string_view without_line_feed(std::string_view line) {
    return line.substr(0, line.size() - (line.ends_with('\n') ? 1 : 0));
}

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
        const std::size_t equal = common_head_size(line, other);
        const std::size_t tail = common_tail_size(line.substr(equal), other.substr(equal));
        line = line.substr(equal, line.size() - equal - tail);
        other = other.substr(equal, other.size() - equal - tail);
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
        const std::size_t plain = doubles_backslashes ? 0 : server::plain_ascii_prefix(text);
        if (plain > 0) {
            shown += text.substr(0, plain);
            text.remove_prefix(plain);
            continue;
        }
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

// Shows `line` so that its differences from `other` are visible: a long line keeps the parts that
// differ, and characters that look like a space or like nothing are escaped. Both are UTF-8 and
// have no line feed.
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

// The most similar line on the other side of the same change; empty if there is none.
std::string_view counterpart_of(const std::vector<DiffLine>& diff, std::size_t at) {
    std::size_t first = at;
    while (first > 0 && diff[first - 1].sign != ' ') {
        --first;
    }
    std::string_view best;
    std::size_t best_bytes = 0;
    for (std::size_t i = first; i < diff.size() && diff[i].sign != ' '; ++i) {
        if (diff[i].sign == diff[at].sign) {
            continue;
        }
        const std::size_t bytes = common_head_size(diff[i].text, diff[at].text) +
                                  common_tail_size(diff[i].text, diff[at].text);
        if (best.empty() || bytes > best_bytes) {
            best = diff[i].text;
            best_bytes = bytes;
        }
    }
    return best;
}

std::string diff_line_text(const std::vector<DiffLine>& diff, std::size_t at, bool ends_differ) {
    const DiffLine line = diff[at];
    const std::string_view other = line.sign == ' ' ? line.text : counterpart_of(diff, at);
    const std::string_view text = without_line_feed(line.text);
    const std::size_t spaces = text.size() - (text.find_last_not_of(' ') + 1);
    const bool marks_end = !line.text.ends_with('\n') && (ends_differ || other.ends_with('\n'));
    return fmt::format("  {} {}{}{}\n", line.sign, line_excerpt(text, without_line_feed(other)),
                       line.sign == ' ' || spaces == 0
                           ? ""
                           : fmt::format(" ({} trailing space{})", spaces, spaces == 1 ? "" : "s"),
                       marks_end ? " (no line end)" : "");
}

// Drops the equal lines at both ends that are too far from a change to be shown.
void trim_equal_lines(std::string_view& before, std::string_view& after) {
    const std::size_t equal = common_head_size(before, after);
    std::size_t head = equal;
    for (std::size_t ends = 0; head > 0; --head) {
        if (before[head - 1] == '\n' && ++ends > diff_context_lines) {
            break;
        }
    }
    std::size_t tail = common_tail_size(before.substr(equal), after.substr(equal));
    for (std::size_t ends = 0; tail > 0 && ends <= diff_context_lines; --tail) {
        ends += before[before.size() - tail] == '\n' ? 1U : 0U;
    }
    before = before.substr(head, before.size() - head - tail);
    after = after.substr(head, after.size() - head - tail);
}

std::string sizes_text(std::string_view what, std::string_view before, std::string_view after) {
    return fmt::format(
        "    {}: {} before, {} after{}\n", what, server::byte_size_text(before.size()),
        server::byte_size_text(after.size()),
        before.empty() || after.empty() || before == after
            ? ""
            : fmt::format("; they differ from byte {}", common_head_size(before, after) + 1));
}

}  // namespace

bool is_diffable(std::string_view bytes) {
    return !bytes.contains('\0') && fsm::is_valid_utf8(bytes);
}

std::string line_diff(std::string_view before, std::string_view after) {
    if (!is_diffable(before) || !is_diffable(after)) {
        return sizes_text("binary data", before, after);
    }
    const bool ends_differ =
        !before.empty() && !after.empty() && before.ends_with('\n') != after.ends_with('\n');
    std::string_view old_part = before;
    std::string_view new_part = after;
    trim_equal_lines(old_part, new_part);
    if (std::cmp_greater(std::ranges::count(old_part, '\n') + std::ranges::count(new_part, '\n'),
                         diff_compared_lines_max)) {
        return sizes_text("too many lines to compare", before, after);
    }
    const std::vector<DiffLine> diff =
        compare_lines(lines_with_ends(old_part), lines_with_ends(new_part));
    std::string text;
    std::size_t shown = 0;
    std::size_t left_out = 0;
    for (std::size_t i = 0; i < diff.size(); ++i) {
        if (shown == diff_lines_max) {
            left_out += diff[i].sign == ' ' ? 0U : 1U;
        } else if (is_near_change(diff, i)) {
            text += shown++ > 0 && !is_near_change(diff, i - 1) ? "    …\n" : "";
            text += diff_line_text(diff, i, ends_differ);
        }
    }
    return left_out == 0 ? text : text + fmt::format("    … {} more changed lines\n", left_out);
}

}  // namespace cairn::client
