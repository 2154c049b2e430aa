// Converts UTF-16, which programs on Windows write, to UTF-8. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::client {

enum class Encoding : std::uint8_t { bytes, utf16_little, utf16_big };

// `head` is the start of a file.
Encoding encoding_of(std::string_view head);

void append_utf8(char32_t code_point, std::string& out);

// Joins the units of UTF-16.
class Utf16Decoder {
 public:
    // Appends UTF-8. False: a surrogate lacks its other half.
    bool take(char16_t unit, std::string& out);
    bool is_complete() const { return high_ == 0; }

 private:
    char16_t high_ = 0;
};

// Returns false if it stopped at invalid UTF-16.
bool append_from_utf16(std::string_view chunk, Encoding encoding, Utf16Decoder& decoder,
                       std::string& out);

}  // namespace cairn::client
