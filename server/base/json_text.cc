#include "server/base/json_text.h"

#include <algorithm>
#include <array>

#include "fsm/text.h"
#include "server/base/append.h"
#include "server/base/base64.h"
#include "server/base/find_byte.h"

namespace cairn::server {
namespace {

constexpr std::size_t escape_bytes_max = 6;

// Returns the end of what it wrote.
char* write_escape(char c, char* out) {
    constexpr std::string_view digits = "0123456789abcdef";
    *out++ = '\\';
    const char letter = c == '\n' ? 'n' : c == '\r' ? 'r' : c == '\t' ? 't' : c;
    if (letter >= ' ') {
        *out++ = letter;
        return out;
    }
    const auto byte = static_cast<unsigned char>(c);
    return std::ranges::copy(std::array{'u', '0', '0', digits[byte >> 4], digits[byte & 15]}, out)
        .out;
}

// `text` is UTF-8. Escapes are either rare or close together, as in a JSON document.
void append_escaped(std::string_view text, std::string& out) {
    constexpr std::size_t piece_bytes = 256;
    for (std::size_t at = 0; (at = find_byte(text, needs_json_escape)) < text.size();) {
        const std::string_view piece = text.substr(at, piece_bytes);
        std::array<char, piece_bytes * escape_bytes_max> escaped;
        char* end = escaped.data();
        for (const char c : piece) {
            *end = c;
            end = needs_json_escape(static_cast<unsigned char>(c)) ? write_escape(c, end) : end + 1;
        }
        out.append(text.data(), at).append(std::string_view(escaped.data(), end));
        text.remove_prefix(at + piece.size());
    }
    out += text;
}

}  // namespace

std::string valid_utf8(std::string_view text) {
    std::string out;
    while (!text.empty()) {
        const std::size_t valid = fsm::valid_utf8_prefix(text);
        out += text.substr(0, valid);
        text.remove_prefix(valid);
        if (!text.empty()) {
            out += "\xef\xbf\xbd";
            text.remove_prefix(1);
        }
    }
    return out;
}

void append_json_string(std::string_view text, std::string& out) {
    out += '"';
    if (fsm::is_valid_utf8(text)) {
        append_escaped(text, out);
    } else {
        append_escaped(valid_utf8(text), out);
    }
    out += '"';
}

void append_bytes_member(std::string_view key, std::string_view bytes, std::string& out) {
    if (fsm::is_valid_utf8(bytes)) {
        append_all(out, "\"", key, "\":\"");
        append_escaped(bytes, out);
    } else {
        append_all(out, "\"", key, "_base64\":\"");
        append_base64(bytes, out);
    }
    out += '"';
}

}  // namespace cairn::server
