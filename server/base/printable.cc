#include "server/base/printable.h"

#include <algorithm>
#include <cstdint>

#include <spdlog/fmt/fmt.h>

namespace cairn::server {
namespace {

void append_escaped(std::string_view text, bool json, std::string& out) {
    const auto is_special = [json](char byte) {
        return byte < ' ' || byte > '~' || (json && (byte == '"' || byte == '\\'));
    };
    while (!text.empty()) {
        if (const auto special = std::ranges::find_if(text, is_special); special != text.begin()) {
            const std::string_view plain(text.begin(), special);
            out += plain;
            text.remove_prefix(plain.size());
            continue;
        }
        const DecodedCharacter character = decode_utf8(text);
        const auto code = static_cast<std::uint32_t>(character.code_point);
        if (!character.valid) {
            const auto byte = static_cast<unsigned char>(text.front());
            out += json ? "\\ufffd" : fmt::format("\\x{:02x}", byte);
        } else if (code == '\n' || code == '\r' || code == '\t') {
            out += code == '\n' ? "\\n" : code == '\r' ? "\\r" : "\\t";
        } else if (json && (code == '"' || code == '\\')) {
            out += {'\\', static_cast<char>(code)};
        } else if (is_unprintable(character.code_point)) {
            out += json || code >= 0x80 ? fmt::format("\\u{:04x}", code)
                                        : fmt::format("\\x{:02x}", code);
        } else {
            out += text.substr(0, character.size_bytes);
        }
        text.remove_prefix(character.size_bytes);
    }
}

}  // namespace

bool is_unprintable(char32_t code_point) {
    const auto within = [&](char32_t first, char32_t last) {
        return code_point >= first && code_point <= last;
    };
    return code_point < 0x20 || within(0x7f, 0x9f) ||  // controls
           within(0x2028, 0x2029) ||                   // line and paragraph separator
           within(0x202a, 0x202e) ||                   // bidirectional embeddings and overrides
           within(0x2066, 0x2069) ||                   // bidirectional isolates
           within(0x200e, 0x200f) || code_point == 0x061c || code_point == 0xfeff;
}

std::size_t plain_ascii_prefix(std::string_view text) {
    std::size_t size = 0;
    while (size < text.size() && text[size] >= ' ' && text[size] <= '~') {
        ++size;
    }
    return size;
}

std::string printable(std::string_view text) {
    std::string out;
    append_escaped(text, false, out);
    return out;
}

std::string in_quotes(std::string_view text, std::size_t bytes_max) {
    std::size_t kept = text.size();
    if (kept > bytes_max) {
        kept = bytes_max;
        // Not through the middle of a character.
        while (kept > 0 && (static_cast<unsigned char>(text[kept]) & 0xc0U) == 0x80) {
            --kept;
        }
    }
    return "\"" + printable(text.substr(0, kept)) + (kept < text.size() ? "…\"" : "\"");
}

std::string hexadecimal(std::uint64_t number) {
    return fmt::format("{:016x}", number);
}

void append_printable_json(std::string_view text, std::string& out) {
    out += '"';
    append_escaped(text, true, out);
    out += '"';
}

}  // namespace cairn::server
