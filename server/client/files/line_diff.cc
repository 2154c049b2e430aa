#include "server/client/files/line_diff.h"

#include <algorithm>
#include <cstdint>
#include <span>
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
constexpr std::size_t diff_line_bytes_max = 200;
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

std::vector<DiffLine> compare_lines(TextLines before, TextLines after) {
    const std::size_t shorter = std::min(before.size(), after.size());
    std::size_t head = 0;
    while (head < shorter && before[head] == after[head]) {
        ++head;
    }
    std::size_t tail = 0;
    while (head + tail < shorter &&
           before[before.size() - 1 - tail] == after[after.size() - 1 - tail]) {
        ++tail;
    }
    std::vector<DiffLine> diff;
    append_lines(' ', before.first(head), diff);
    append_aligned(before.subspan(head, before.size() - head - tail),
                   after.subspan(head, after.size() - head - tail), diff);
    append_lines(' ', before.last(tail), diff);
    return diff;
}

bool is_near_change(const std::vector<DiffLine>& diff, std::size_t at) {
    const std::size_t end = std::min(at + diff_context_lines + 1, diff.size());
    for (std::size_t i = at - std::min(at, diff_context_lines); i < end; ++i) {
        if (diff[i].sign != ' ') {
            return true;
        }
    }
    return false;
}

std::string diff_line_text(DiffLine line, bool marks_missing_end) {
    const bool has_end = line.text.ends_with('\n');
    line.text.remove_suffix(has_end ? 1 : 0);
    std::size_t size = std::min(line.text.size(), diff_line_bytes_max);
    while (size < line.text.size() && (static_cast<unsigned char>(line.text[size]) >> 6U) == 2) {
        --size;  // not within a character
    }
    return fmt::format("  {} {}{}{}\n", line.sign, server::printable(line.text.substr(0, size)),
                       size < line.text.size() ? "…" : "",
                       marks_missing_end && !has_end ? " (no line end)" : "");
}

bool is_diffable(std::string_view bytes) {
    return bytes.find('\0') == std::string_view::npos && fsm::is_valid_utf8(bytes);
}

}  // namespace

std::string line_diff(std::string_view before, std::string_view after) {
    if (!is_diffable(before) || !is_diffable(after)) {
        return fmt::format("    binary data: {} before, {} after\n",
                           server::byte_size_text(before.size()),
                           server::byte_size_text(after.size()));
    }
    const std::vector<DiffLine> diff =
        compare_lines(lines_with_ends(before), lines_with_ends(after));
    // Otherwise two lines that differ only in this would look the same.
    const bool marks_missing_end =
        !before.empty() && !after.empty() && before.ends_with('\n') != after.ends_with('\n');
    std::string text;
    std::size_t shown = 0;
    std::size_t left_out = 0;
    for (std::size_t i = 0; i < diff.size(); ++i) {
        if (shown == diff_lines_max) {
            left_out += diff[i].sign == ' ' ? 0U : 1U;
        } else if (is_near_change(diff, i)) {
            text += shown++ > 0 && !is_near_change(diff, i - 1) ? "    …\n" : "";
            text += diff_line_text(diff[i], marks_missing_end);
        }
    }
    return left_out == 0 ? text : text + fmt::format("    … {} more changed lines\n", left_out);
}

}  // namespace cairn::client
