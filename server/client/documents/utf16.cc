#include "server/client/documents/utf16.h"

#include <iterator>
#include <utility>

#include <boost/locale/utf.hpp>

namespace cairn::client {

// Without a byte order mark, UTF-16 shows in the first two characters: every format starts with
// ASCII.
Encoding encoding_of(std::string_view head) {
    const auto has_zeros_from = [head](std::size_t i) {
        return head.size() >= 4 && head[i] == 0 && head[i + 2] == 0 && head[1 - i] != 0;
    };
    return head.starts_with("\xff\xfe") || has_zeros_from(1)   ? Encoding::utf16_little
           : head.starts_with("\xfe\xff") || has_zeros_from(0) ? Encoding::utf16_big
                                                               : Encoding::bytes;
}

bool append_from_utf16(std::string_view chunk, Encoding encoding, Utf16Decoder& decoder,
                       std::string& out) {
    const std::size_t high = encoding == Encoding::utf16_big ? 0 : 1;
    for (; chunk.size() >= 2; chunk.remove_prefix(2)) {
        const unsigned unit = static_cast<unsigned char>(chunk[high]) * 256U +
                              static_cast<unsigned char>(chunk[1 - high]);
        if (!decoder.take(static_cast<char16_t>(unit), out)) {
            return false;
        }
    }
    return chunk.empty();
}

void append_utf8(char32_t code_point, std::string& out) {
    boost::locale::utf::utf_traits<char>::encode(code_point, std::back_inserter(out));
}

bool Utf16Decoder::take(char16_t unit, std::string& out) {
    const bool is_low = unit >= 0xdc00 && unit <= 0xdfff;
    const char16_t high = std::exchange(high_, 0);
    if (is_low != (high != 0)) {
        return false;
    }
    if (is_low) {
        append_utf8(0x10000U + ((high - 0xd800U) << 10U) + (unit - 0xdc00U), out);
    } else if (unit >= 0xd800 && unit < 0xdc00) {
        high_ = unit;
    } else {
        append_utf8(unit, out);
    }
    return true;
}

}  // namespace cairn::client
