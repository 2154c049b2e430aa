#include "tests/scripts/runner/notation.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <utility>

#include "fsm/text.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

constexpr std::size_t npos = std::string_view::npos;
constexpr std::string_view digits = "0123456789";
constexpr std::string_view hex_digits = "0123456789ABCDEF";

struct NamedMarker {
    std::string_view name;
    std::string_view bytes;
};
// <NOEOL> has no bytes. It only removes the line end after an input line.
constexpr std::array<NamedMarker, 7> named_markers{{{"CR", "\r"},
                                                    {"LF", "\n"},
                                                    {"TAB", "\t"},
                                                    {"BOM", "\xEF\xBB\xBF"},
                                                    {"SP", " "},
                                                    {"EMPTY", ""},
                                                    {"NOEOL", ""}}};

bool is_number(std::string_view text) {
    return !text.empty() && text.size() <= 9 && text.find_first_not_of(digits) == npos;
}

// The text between the < at the beginning of `text` and the next >, or nothing.
std::string_view marker_at(std::string_view text) {
    constexpr std::size_t marker_bytes_max = 64;
    const std::size_t end = text.substr(0, marker_bytes_max).find_first_of("<>", 1);
    const bool is_marker = text.starts_with('<') && end != npos && text[end] == '>';
    return is_marker ? text.substr(1, end - 1) : std::string_view();
}

std::optional<std::string> bytes_of_marker(std::string_view marker) {
    for (const NamedMarker& named : named_markers) {
        if (marker == named.name) {
            return std::string(named.bytes);
        }
    }
    if (marker.size() >= 3 && marker.size() % 2 == 1 && marker.front() == 'x' &&
        marker.find_first_not_of(hex_digits, 1) == npos) {
        std::string bytes;
        for (std::size_t at = 1; at < marker.size(); at += 2) {
            bytes += static_cast<char>(16 * hex_digits.find(marker[at]) +
                                       hex_digits.find(marker[at + 1]));
        }
        return bytes;
    }
    const std::size_t star = marker.find('*');
    if (star == npos || star + 1 == marker.size() || !is_number(marker.substr(0, star))) {
        return std::nullopt;
    }
    const std::string_view part = marker.substr(star + 1);
    const std::string once = bytes_of_marker(part).value_or(std::string(part));
    const std::size_t size = once.size() * std::stoul(std::string(marker.substr(0, star)));
    std::string bytes = once;
    while (bytes.size() < size) {
        bytes += bytes;
    }
    bytes.resize(size);
    return bytes;
}

struct NumberRange {
    std::size_t at = 0;  // of its <
    std::size_t bytes = 0;
    std::size_t width = 0;
    long first = 0;
    long last = 0;

    long count() const { return (last >= first ? last - first : first - last) + 1; }
    std::string number(long position) const {
        const std::string text = std::to_string(first + (last >= first ? position : -position));
        return std::string(width - std::min(width, text.size()), '0') + text;
    }
};

std::vector<NumberRange> ranges_in(std::string_view text) {
    std::vector<NumberRange> ranges;
    for (std::size_t at = text.find('<'); at != npos; at = text.find('<', at + 1)) {
        const std::string_view marker = marker_at(text.substr(at));
        const std::size_t dots = marker.find("..");
        if (dots == npos) {
            continue;
        }
        const std::string first(marker.substr(0, dots));
        const std::string last(marker.substr(dots + 2));
        if (is_number(first) && is_number(last)) {
            ranges.push_back({at, marker.size() + 2, std::min(first.size(), last.size()),
                              std::stol(first), std::stol(last)});
        }
    }
    return ranges;
}

// The name after the $ at the beginning of `text`, or nothing.
std::string_view variable_at(std::string_view text) {
    if (text.size() < 2 || text[0] != '$' || text[1] < 'a' || text[1] > 'z') {
        return {};
    }
    text.remove_prefix(1);
    return text.substr(0, text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_"));
}

std::string byte_marker(char byte) {
    for (const NamedMarker& named : named_markers) {
        if (named.bytes == std::string_view(&byte, 1)) {
            return std::string(named.name);
        }
    }
    const auto number = static_cast<unsigned char>(byte);
    return {'x', hex_digits[number / 16], hex_digits[number % 16]};
}

// Control characters, and those that look like a space or like nothing.
bool is_invisible(char32_t code) {
    return code < 0x20 || (code >= 0x7F && code <= 0xA0) || code == 0xAD ||
           (code >= 0x2000 && code <= 0x200F) || (code >= 0x2028 && code <= 0x202F) ||
           (code >= 0x205F && code <= 0x206F) || code == 0x3000;
}

// Spells the beginning of `bytes`, and returns how many bytes that was.
std::size_t spell_next(std::string_view bytes, std::string& text) {
    constexpr std::size_t run_min = 40;
    const char first = bytes.front();
    const std::size_t run = std::min(bytes.find_first_not_of(first), bytes.size());
    if (run >= run_min) {
        const bool is_plain = first > ' ' && first < '\x7F' && first != '<' && first != '>';
        text += "<" + std::to_string(run) + "*" +
                (is_plain ? std::string(1, first) : byte_marker(first)) + ">";
        return run;
    }
    if (bytes.starts_with("\xEF\xBB\xBF")) {
        text += "<BOM>";
        return 3;
    }
    const auto [code, size, is_valid] = fsm::decode_utf8(bytes);
    if (!is_valid || is_invisible(code) || bytes == " " ||
        (first == '<' && bytes_of_marker(marker_at(bytes)))) {
        text += "<" + byte_marker(first) + ">";
        return 1;
    }
    text += bytes.substr(0, size);
    return size;
}

struct LinePattern {
    std::string text;  // with a line end in place of each number
    std::vector<std::int64_t> numbers;
};

LinePattern pattern_of(std::string_view line) {
    constexpr std::size_t digits_max = 18;
    LinePattern pattern;
    for (std::size_t at = line.find_first_of(digits); at != npos; at = line.find_first_of(digits)) {
        pattern.text.append(line.substr(0, at)).append("\n");
        line.remove_prefix(at);
        const std::size_t size =
            std::min({line.find_first_not_of(digits), line.size(), digits_max});
        pattern.numbers.push_back(std::stoll(std::string(line.substr(0, size))));
        line.remove_prefix(size);
    }
    pattern.text += line;
    return pattern;
}

bool is_progression(const LinePattern& a, const LinePattern& b, const LinePattern& c) {
    if (a.text != b.text || b.text != c.text) {
        return false;
    }
    for (std::size_t at = 0; at < a.numbers.size(); ++at) {
        if (b.numbers[at] - a.numbers[at] != c.numbers[at] - b.numbers[at]) {
            return false;
        }
    }
    return true;
}

// How many groups of `period` lines from `begin` on form a progression. Any two do.
std::size_t groups_in_run(const std::vector<LinePattern>& lines, std::size_t begin,
                          std::size_t period) {
    std::size_t end = begin + 2 * period;
    while (end < lines.size() &&
           is_progression(lines[end - 2 * period], lines[end - period], lines[end])) {
        ++end;
    }
    return (end - begin) / period;
}

}  // namespace

Lines split_lines(std::string_view text) {
    Lines lines;
    while (!text.empty()) {
        lines.emplace_back(text.substr(0, text.find('\n')));
        text.remove_prefix(std::min(lines.back().size() + 1, text.size()));
    }
    return lines;
}

std::string replaced(std::string text, std::string_view old, std::string_view with) {
    for (std::size_t at = text.find(old); at != npos; at = text.find(old, at + with.size())) {
        text.replace(at, old.size(), with);
    }
    return text;
}

Words split_words(std::string_view line, bool has_json) {
    Words result;
    for (std::size_t at = line.find_first_not_of(' '); at != npos;
         at = line.find_first_not_of(' ', at)) {
        if (has_json && (line[at] == '{' || line[at] == '[')) {
            result.json = line.substr(at);
            break;
        }
        std::string& word = result.words.emplace_back();
        for (; at < line.size() && line[at] != ' '; ++at) {
            if (line[at] != '\'' && line[at] != '"') {
                word += line[at];
                continue;
            }
            const std::size_t end = line.find(line[at], at + 1);
            if (end == npos) {
                throw ScriptError(std::string("the quote ") + line[at] + " isn't closed");
            }
            word += line.substr(at + 1, end - at - 1);
            at = end;
        }
    }
    return result;
}

Lines expand_ranges(std::string_view text) {
    const std::vector<NumberRange> ranges = ranges_in(text);
    const long count = ranges.empty() ? 1 : ranges.front().count();
    Lines copies;
    for (long position = 0; position < count; ++position) {
        std::string& copy = copies.emplace_back();
        std::size_t end = 0;
        for (const NumberRange& range : ranges) {
            if (range.count() != count) {
                throw ScriptError("the ranges of one word or line must have the same length");
            }
            copy.append(text.substr(end, range.at - end)).append(range.number(position));
            end = range.at + range.bytes;
        }
        copy += text.substr(end);
    }
    return copies;
}

std::string expand(std::string_view text, const Variables& variables, bool is_strict) {
    std::string bytes;
    for (std::size_t at = text.find_first_of("<$"); at != npos; at = text.find_first_of("<$")) {
        bytes += text.substr(0, at);
        text.remove_prefix(at);
        const std::string_view marker = marker_at(text);
        const std::string_view name = variable_at(text);
        if (const std::optional<std::string> marked = bytes_of_marker(marker)) {
            bytes += *marked;
            text.remove_prefix(marker.size() + 2);
        } else if (const auto found = variables.find(name); found != variables.end()) {
            bytes += found->second;
            text.remove_prefix(name.size() + 1);
        } else if (is_strict && !name.empty()) {
            throw ScriptError("unknown variable $" + std::string(name) +
                              "; write <x24> for a dollar sign");
        } else {
            bytes += text.front();
            text.remove_prefix(1);
        }
    }
    return bytes.append(text);
}

std::string spell(std::string_view bytes) {
    std::string text;
    while (!bytes.empty()) {
        bytes.remove_prefix(spell_next(bytes, text));
    }
    return text;
}

Lines spell_lines(std::string_view bytes) {
    Lines lines = split_lines(bytes);
    for (std::string& line : lines) {
        line = spell(line);
    }
    if (!bytes.empty() && bytes.back() != '\n') {
        lines.back() += "<NOEOL>";
    }
    return lines;
}

Lines fold(const Lines& lines) {
    constexpr std::size_t period_max = 8;
    constexpr std::size_t groups_min = 6;
    std::vector<LinePattern> patterns;
    patterns.reserve(lines.size());
    for (const std::string& line : lines) {
        patterns.push_back(pattern_of(line));
    }
    Lines folded;
    for (std::size_t at = 0; at < lines.size();) {
        std::size_t period = 1;
        while (period <= period_max && groups_in_run(patterns, at, period) < groups_min) {
            ++period;
        }
        if (period > period_max) {
            folded.push_back(lines[at++]);
            continue;
        }
        // The first group and the last remain.
        const std::size_t omitted = (groups_in_run(patterns, at, period) - 2) * period;
        const std::string* const first = &lines[at];
        folded.insert(folded.end(), first, first + period);
        folded.push_back(first->substr(0, first->find_first_not_of(' ')) + "... " +
                         std::to_string(omitted) + " more lines");
        folded.insert(folded.end(), first + period + omitted, first + 2 * period + omitted);
        at += 2 * period + omitted;
    }
    return folded;
}

}  // namespace cairn::scripts
