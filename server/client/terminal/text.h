// What commands print of the server's JSON, for people. For programs there is --json.
//
// Pure functions, any thread. Names and values come from others and terminals act on control
// characters, so none of them gets into a text. Parts of a response that are missing or have
// another type are shown as nothing.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/json.h"

namespace cairn::client {

// Whether it is UTF-8 without characters that a terminal acts on, except those in `allowed`.
bool is_plain_text(std::string_view text, std::string_view allowed);

// A value on a terminal: unchanged if it is text, else escaped. With a line end unless it is empty.
std::string terminal_value(std::string_view bytes, bool& is_escaped);

// JSON in one line, with a line end. What a terminal acts on becomes \uXXXX.
std::string json_line(std::string_view json);

// The same for each entry of a list.
std::string json_lines(const Json& list);

// A member that is a string or a whole number.
std::string shown(const Json& object, const char* key);
std::string or_dash(const std::string& text);
// Joins strings and numbers: "1, 2".
std::string comma_list(const Json& list);
// How a value begins, on one line.
std::string shown_bytes(std::string_view bytes);
std::string shown_value(const Json& holder);
// A change's comment in quotes, on one line. Empty if there is none.
std::string comment_text(std::string_view comment);
// "12.0 MiB of 47.7 MiB (25 %)"
std::string use_text(const Json& usage);

using Rows = std::vector<std::vector<std::string>>;
// Columns with two spaces between them.
std::string table(const Rows& rows);

}  // namespace cairn::client
