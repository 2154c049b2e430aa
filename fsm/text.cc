#include "fsm/text.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>

namespace cairn::fsm {
namespace {

// C0, DEL, and C1 (U+0080 to U+009F), in bytes that are valid UTF-8.
bool has_control_character(std::string_view text) {
    unsigned char before = 0;
    for (const char character : text) {
        const auto byte = static_cast<unsigned char>(character);
        if (byte < 0x20 || byte == 0x7f || (before == 0xc2 && byte <= 0x9f)) {
            return true;
        }
        before = byte;
    }
    return false;
}

bool has_bad_segment(std::string_view name) {
    for (;;) {
        const std::size_t slash = name.find('/');
        const std::string_view segment = name.substr(0, slash);
        if (segment.empty() || segment == "." || segment == "..") {
            return true;
        }
        if (slash == std::string_view::npos) {
            return false;
        }
        name.remove_prefix(slash + 1);
    }
}

}  // namespace

DecodedCharacter decode_utf8(std::string_view text) {
    const auto byte_at = [&](std::size_t i) { return static_cast<unsigned char>(text[i]); };
    const unsigned char first = byte_at(0);
    if (first < 0x80) {
        return {.code_point = first, .size_bytes = 1, .valid = true};
    }
    std::size_t size_bytes = 0;
    char32_t code_point = 0;
    char32_t lowest = 0;
    if ((first & 0xe0U) == 0xc0) {
        size_bytes = 2, code_point = first & 0x1fU, lowest = 0x80;
    } else if ((first & 0xf0U) == 0xe0) {
        size_bytes = 3, code_point = first & 0x0fU, lowest = 0x800;
    } else if ((first & 0xf8U) == 0xf0) {
        size_bytes = 4, code_point = first & 0x07U, lowest = 0x10000;
    }
    if (size_bytes == 0 || text.size() < size_bytes) {
        return {};
    }
    for (std::size_t i = 1; i < size_bytes; ++i) {
        if ((byte_at(i) & 0xc0U) != 0x80) {
            return {};
        }
        code_point = code_point << 6U | (byte_at(i) & 0x3fU);
    }
    const bool surrogate = code_point >= 0xd800 && code_point <= 0xdfff;
    if (code_point < lowest || code_point > 0x10ffff || surrogate) {
        return {};
    }
    return {.code_point = code_point, .size_bytes = size_bytes, .valid = true};
}

std::size_t valid_utf8_prefix(std::string_view bytes) {
    std::size_t i = 0;
    while (i < bytes.size()) {
        // Eight ASCII characters at a time.
        std::uint64_t word = 0;
        while (i + sizeof word <= bytes.size()) {
            std::memcpy(&word, bytes.data() + i, sizeof word);
            if ((word & 0x8080808080808080ULL) != 0) {
                break;
            }
            i += sizeof word;
        }
        if (i == bytes.size()) {
            break;
        }
        const DecodedCharacter character = decode_utf8(bytes.substr(i));
        if (!character.valid) {
            return i;
        }
        i += character.size_bytes;
    }
    return i;
}

bool valid_name(std::string_view name) {
    // Most names are printable ASCII, for which one pass is enough.
    const auto is_printable_ascii = [](char c) { return c >= ' ' && c < '\x7f'; };
    return !name.empty() && name.size() <= name_bytes_max && !has_bad_segment(name) &&
           (std::ranges::all_of(name, is_printable_ascii) ||
            (is_valid_utf8(name) && !has_control_character(name)));
}

bool valid_prefix(std::string_view prefix) {
    // With "x" in its last segment, a prefix must be a name. This limits it to 511 bytes.
    return prefix.empty() || valid_name(std::string(prefix) + "x");
}

bool is_storable_name(std::string_view name, Version version) {
    return version >= etcd_version ? !name.empty() && name.size() <= any_name_bytes_max
                                   : valid_name(name);
}

bool is_storable_prefix(std::string_view prefix, Version version) {
    return version >= etcd_version ? prefix.size() <= any_name_bytes_max : valid_prefix(prefix);
}

Version version_of_name(std::string_view name) {
    return valid_name(name) ? 0 : etcd_version;
}

Version version_of_prefix(std::string_view prefix) {
    return valid_prefix(prefix) ? 0 : etcd_version;
}

}  // namespace cairn::fsm
