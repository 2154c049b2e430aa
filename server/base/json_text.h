// Writes JSON strings, on paths where a JSON library would be too slow.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

// A JSON string with its quotes. Bytes that aren't UTF-8 become U+FFFD.
void append_json_string(std::string_view text, std::string& out);

// Bytes that aren't UTF-8 become U+FFFD.
std::string valid_utf8(std::string_view text);

// "KEY":"text" if the bytes are UTF-8, otherwise "KEY_base64":"…". For values and names.
void append_bytes_member(std::string_view key, std::string_view bytes, std::string& out);

inline void append_value_member(std::string_view bytes, std::string& out) {
    append_bytes_member("value", bytes, out);
}

}  // namespace cairn::server
