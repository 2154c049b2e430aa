#include "server/client/terminal/line_diff.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/byte_size.h"
#include "server/client/terminal/line_excerpt.h"

namespace cairn::client {
namespace {

using TextLines = std::span<const std::string_view>;

constexpr std::size_t diff_context_lines = 2;
constexpr std::size_t diff_lines_max = 100;
// Each line takes about 60 bytes of memory.
constexpr std::size_t diff_compared_lines_max = 500'000;
// Beyond this, the changed middle is shown as removed and added whole.
constexpr std::size_t diff_table_cells_max = 4'000'000;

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

bool is_diffable(std::string_view bytes) {
    return bytes.find('\0') == std::string_view::npos && fsm::is_valid_utf8(bytes);
}

}  // namespace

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
