#include "server/base/json_text.h"

#include "fsm/text.h"
#include "server/base/append.h"
#include "server/base/base64.h"

namespace cairn::server {
namespace {

// RFC 8259 §7.
bool needs_json_escape(unsigned char c) {
    return c < 0x20 || c == '"' || c == '\\';
}

void append_escape(char c, std::string& out) {
    constexpr std::string_view digits = "0123456789abcdef";
    const char letter = c == '\n' ? 'n' : c == '\r' ? 'r' : c == '\t' ? 't' : c;
    if (letter >= ' ') {
        out += {'\\', letter};
    } else {
        const auto byte = static_cast<unsigned char>(c);
        out += {'\\', 'u', '0', '0', digits[byte >> 4], digits[byte & 15]};
    }
}

// `text` is UTF-8.
void append_escaped(std::string_view text, std::string& out) {
    std::size_t plain_begin = 0;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (needs_json_escape(static_cast<unsigned char>(text[i]))) {
            out += text.substr(plain_begin, i - plain_begin);
            append_escape(text[i], out);
            plain_begin = i + 1;
        }
    }
    out += text.substr(plain_begin);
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
