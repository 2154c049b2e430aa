#include <algorithm>
#include <cctype>
#include <charconv>
#include <utility>

#include "fsm/text.h"
#include "raft/disk/file_system.h"
#include "server/base/expected.h"
#include "server/client/documents/odd_spaces.h"
#include "server/client/documents/utf16.h"
#include "server/client/import/decoding.h"
#include "server/client/import/formats.h"

namespace cairn::client::importing {
namespace {

bool is_document_separator(std::string_view line) {
    return (line.starts_with("#---") || line.starts_with("!---")) &&
           without_indent(line.substr(4)).empty();
}

// Replaces `joined` with the next line and its continuations, without comments and blank lines.
// Sets the place, the start and the outer offsets of `entry`. False at the end of the text.
bool take_logical_line(TextCursor& cursor, Entry& entry, std::string& joined) {
    joined.clear();
    std::string line;
    InputPosition& place = entry.place;
    PieceLimit limit(place);
    char comment = 0;  // the first character of the last comment
    std::uint64_t offset = cursor.offset();
    for (InputPosition next = cursor.place(); cursor.take_line(line); next = cursor.place()) {
        const std::string_view part = without_indent(line);
        const std::uint64_t end = std::exchange(offset, cursor.offset()) + line.size();
        const TextSpan span = TextSpan::of(end - part.size(), end);
        if (joined.empty()) {
            if (part.empty()) {
                continue;
            }
            if (part.front() == '#' || part.front() == '!') {
                if (is_document_separator(line) || entry.start != Entry::Start::none) {
                    entry.start = is_document_separator(line) && comment != part.front()
                                      ? Entry::Start::document
                                      : Entry::Start::separator_in_comment;
                }
                comment = part.front();
                continue;
            }
            place = {next.line};
            entry.name_offset = span.begin;
            limit = PieceLimit(place);
        }
        entry.value_span.end = span.end;
        joined += part;
        limit.check(joined);
        const std::size_t backslashes = part.size() - (part.find_last_not_of('\\') + 1);
        if (backslashes % 2 == 0) {
            return true;
        }
        joined.pop_back();
    }
    return !joined.empty();
}

// Java's resource bundles also try UTF-8 first. Comments don't count.
bool is_latin1(const Spool& text) {
    TextCursor cursor(text);
    Entry unused;
    bool has_invalid = false;
    for (std::string line; take_logical_line(cursor, unused, line);) {
        const auto is_high = [](char byte) { return static_cast<unsigned char>(byte) >= 0x80; };
        if (!fsm::is_valid_utf8(line)) {
            has_invalid = true;
        } else if (std::ranges::any_of(line, is_high)) {
            return false;
        }
    }
    return has_invalid;
}

// False if it has a control character from 0x80 to 0x9f, which shows that it is another encoding.
bool convert_latin1(std::string& line) {
    std::string converted;
    for (const char letter : line) {
        const auto byte = static_cast<unsigned char>(letter);
        if (byte >= 0x80 && byte < 0xa0) {
            return false;
        }
        append_utf8(byte, converted);
    }
    line = std::move(converted);
    return true;
}

server::Expected<> unescape_property(std::string_view text, std::string& out) {
    while (!text.empty()) {
        std::u16string units;
        while (text.starts_with("\\u")) {
            const std::string_view digits = text.substr(2, 4);
            std::uint16_t unit = 0;
            if (std::from_chars(digits.data(), digits.data() + digits.size(), unit, 16).ptr -
                    digits.data() !=
                4) {
                return server::Error::invalid(
                    "\\u needs four hexadecimal digits; write a backslash as \\\\");
            }
            units += static_cast<char16_t>(unit);
            text.remove_prefix(6);
        }
        if (append_from_utf16(units, out) != 0) {
            return server::Error::invalid("a \\u escape is only half of a surrogate pair");
        }
        if (text.size() >= 2 && text.front() == '\\') {
            const std::size_t found = std::string_view("tnrf").find(text[1]);
            out += found != std::string_view::npos ? "\t\n\r\f"[found] : text[1];
            text.remove_prefix(2);
        } else if (!text.empty()) {
            out += text.front();
            text.remove_prefix(1);
        }
    }
    return {};
}

// `key` and `value` get the two parts as they are written.
server::Expected<> split_property(std::string_view line, Entry& entry, std::string_view& key,
                                  std::string_view& value) {
    std::size_t key_bytes = 0;
    while (key_bytes < line.size() &&
           std::string_view("=: \t\f").find(line[key_bytes]) == std::string_view::npos) {
        key_bytes = std::min(key_bytes + (line[key_bytes] == '\\' ? 2 : 1), line.size());
    }
    key = line.substr(0, key_bytes);
    value = without_indent(line.substr(key_bytes));
    if (value.starts_with('=') || value.starts_with(':')) {
        value = without_indent(value.substr(1));
    }
    RAFT_RETURN_IF_FAILED(unescape_property(key, entry.name));
    if (entry.name.empty()) {
        return server::Error::invalid("the name is empty");
    }
    return unescape_property(value, entry.value);
}

// Java takes nearly any line for a property. `key` is the name as it is written.
void check_name(std::string_view line, std::string_view key, const Entry& entry,
                InputReport& report) {
    const std::string_view trimmed = line.substr(0, line.find_last_not_of(" \t\f") + 1);
    if (const std::optional<std::string> name = odd_space_at_edge(key)) {
        report.refuse_to_store(
            entry.place, entry.name,
            "the name starts or ends with " + *name +
                "; remove it or use a normal space, or write it as a \\u escape");
    } else if (trimmed.starts_with('[') && trimmed.ends_with(']') && !trimmed.contains('=')) {
        report.refuse_to_store(
            entry.place, entry.name,
            "properties have no sections, and INI isn't supported; if the line is "
            "only a heading, put # before it");
    } else if (line == key && key.starts_with('/') && !key.starts_with("//") &&
               !key.starts_with("/*")) {
        report.refuse_to_store(entry.place, entry.name,
                               "the line has no =; add one for an empty value, or add -w json if "
                               "this is the output of etcdctl get");
    }
}

}  // namespace

bool is_unescaped_windows_path(std::string_view text) {
    const auto is_letter = [](char byte) { return std::isalpha(static_cast<unsigned char>(byte)); };
    const auto is_word = [](char byte) {
        return std::isalnum(static_cast<unsigned char>(byte)) != 0 ||
               static_cast<unsigned char>(byte) >= 0x80;
    };
    bool is_path = text.starts_with(R"(\\)") || text.starts_with(".\\") || text.starts_with("..\\");
    std::size_t plain_at = 0;  // after the last escape
    for (std::size_t at = text.find('\\'); at != std::string_view::npos && at + 1 < text.size();
         plain_at = at + 2, at = text.find('\\', plain_at)) {
        std::string_view before = text.substr(0, at);
        if (before.ends_with(':')) {  // a drive, which Java writes as C\:
            before.remove_suffix(before.ends_with("\\:") ? 2 : 1);
            is_path = is_path || (!before.empty() && is_letter(before.back()) != 0 &&
                                  (before.size() == 1 || !is_word(before[before.size() - 2])));
        }
        is_path = is_path || (before.size() > 2 && before.front() == '%' && before.back() == '%');
        const char next = text[at + 1];
        // In conf\app, the backslash escapes nothing.
        const bool separates_words = at > plain_at &&
                                     (is_word(text[at - 1]) || text[at - 1] == '}') &&
                                     std::string_view("tnrf").find(next) == std::string_view::npos;
        if (is_word(next) && next != 'u' && (is_path || separates_words)) {
            return true;
        }
    }
    return false;
}

bool has_document_separator(const Spool& text) {
    TextCursor cursor(text);
    for (std::string line; cursor.take_line(line);) {
        if (is_document_separator(line)) {
            return true;
        }
    }
    return false;
}

void read_properties(const Spool& text, const EntrySink& sink, InputReport& report) {
    const bool needs_conversion = is_latin1(text);
    TextCursor cursor(text);
    std::string line;
    for (Entry entry; take_logical_line(cursor, entry, line); entry = {}) {
        const InputPosition place = entry.place;
        const bool is_utf8 = fsm::is_valid_utf8(line);
        if (!is_utf8 && !(needs_conversion && convert_latin1(line))) {
            report.error(place, "the file is neither UTF-8 nor ISO-8859-1; save it as UTF-8");
            continue;
        }
        std::string_view key;
        std::string_view written;
        if (const server::Expected<> split = split_property(line, entry, key, written); !split) {
            report.error(place, entry.name, split.error().text);
            continue;
        }
        // If the name is continued on another line, or was converted, this offset is inexact.
        entry.value_span.begin =
            std::min(entry.value_span.end,
                     entry.name_offset + static_cast<std::uint32_t>(line.size() - written.size()));
        if (!is_utf8) {
            report.warn(place, entry.name, "the text is not UTF-8, so it is read as ISO-8859-1");
        }
        if (is_unescaped_windows_path(written)) {
            report.warn(
                place, entry.name,
                R"(a backslash starts an escape, as in Java; in a Windows path, write \\ or /)");
        }
        if (entry.value.size() >= 2 && entry.value.front() == entry.value.back() &&
            (entry.value.front() == '"' || entry.value.front() == '\'')) {
            report.warn(place, entry.name, "the quotes are part of the value, as in Java");
        }
        check_name(line, key, entry, report);
        sink(entry);
    }
}

}  // namespace cairn::client::importing
