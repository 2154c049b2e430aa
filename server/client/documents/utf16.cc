#include "server/client/documents/utf16.h"

#include <iterator>

#include <boost/endian/conversion.hpp>
#include <boost/locale/utf.hpp>

namespace cairn::client {

Encoding encoding_of(std::string_view head) {
    return head.starts_with("\xff\xfe")   ? Encoding::utf16_little
           : head.starts_with("\xfe\xff") ? Encoding::utf16_big
                                          : Encoding::bytes;
}

void append_utf8(char32_t code_point, std::string& out) {
    boost::locale::utf::utf_traits<char>::encode(code_point, std::back_inserter(out));
}

// Boost's utf_to_utf() doesn't say where it has failed, which messages and chunks need.
std::size_t append_from_utf16(std::u16string_view units, std::string& out) {
    namespace utf = boost::locale::utf;
    while (!units.empty()) {
        const auto* next = units.begin();
        const utf::code_point code_point = utf::utf_traits<char16_t>::decode(next, units.end());
        if (!utf::is_valid_codepoint(code_point)) {
            break;
        }
        append_utf8(code_point, out);
        units = {next, units.end()};
    }
    return units.size();
}

std::size_t append_from_utf16(std::string_view bytes, Encoding encoding, std::string& out) {
    const auto load = encoding == Encoding::utf16_big ? boost::endian::load_big_u16
                                                      : boost::endian::load_little_u16;
    std::u16string units;
    for (; bytes.size() >= 2; bytes.remove_prefix(2)) {
        units += static_cast<char16_t>(load(reinterpret_cast<const unsigned char*>(bytes.data())));
    }
    return 2 * append_from_utf16(units, out) + bytes.size();
}

}  // namespace cairn::client
