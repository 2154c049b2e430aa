// Escapes text from elsewhere for terminals, logs and JSON.
//
// The result is valid UTF-8 without control characters, line or paragraph separators and
// bidirectional overrides: a message stays one line and can't change what is around it. Except in
// JSON, a backslash stays one backslash, so escaped text can't be decoded.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "fsm/text.h"

namespace cairn::server {

using fsm::decode_utf8;
using fsm::DecodedCharacter;

// Whether the character is a control, separates lines or changes the direction of text.
bool is_unprintable(char32_t code_point);

// How many bytes at the front are printable ASCII, which most text is.
std::size_t plain_ascii_prefix(std::string_view text);

// With unprintable characters as \n, \r, \t, \x1b or \u2028, and bytes that are not UTF-8 as \xff.
std::string printable(std::string_view text);

// printable() in double quotes, cut after `bytes_max` bytes of the text: for error messages.
std::string in_quotes(std::string_view text, std::size_t bytes_max = 100);

// 16 digits, as identifiers are shown.
std::string hexadecimal(std::uint64_t number);

// Appends a JSON string with its quotes. Bytes that are not UTF-8 become U+FFFD. For logs and
// terminals; json_text.h writes the strings of the API.
void append_printable_json(std::string_view text, std::string& out);

}  // namespace cairn::server
