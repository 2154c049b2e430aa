// Converts UTF-16, which programs on Windows write, to UTF-8. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::client {

enum class Encoding : std::uint8_t { bytes, utf16_little, utf16_big };

// Goes only by the byte order mark. `head` is the start of a file.
Encoding encoding_of(std::string_view head);

void append_utf8(char32_t code_point, std::string& out);

// These append UTF-8, up to the first character that is invalid or cut off. They return how many
// units or bytes are left from there on.
std::size_t append_from_utf16(std::u16string_view units, std::string& out);
std::size_t append_from_utf16(std::string_view bytes, Encoding encoding, std::string& out);

}  // namespace cairn::client
