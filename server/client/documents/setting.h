// What a stored value means as a setting. `run`, `export` and `sync` all read values with these
// functions; tests/browser/readings.json has examples, which the dashboard follows too.
//
// Pure functions, for any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/client/documents/document.h"

namespace cairn::client {

// Returns the value without what `echo` and editors add: the line end and the byte order mark of
// a single line, and any white space around true or false.
std::string_view setting_text(std::string_view bytes);

// Returns the value as a JSON list, which may have comments, or as an empty table. Returns null if
// it is neither, or is nested deeper than `depth_max`. `owner` gets the nodes.
const DocumentNode* parse_list_value(std::string_view bytes, Document& owner,
                                     std::size_t depth_max = document_depth_max);

// The same, but a JSON map may also have members.
const DocumentNode* parse_nested_value(std::string_view bytes, Document& owner,
                                       std::size_t depth_max = document_depth_max);

// Returns the value as a list, a literal or a string. With `as_string`, it is never a literal.
const DocumentNode& read_setting(std::string_view bytes, Document& owner, bool as_string = false,
                                 std::size_t depth_max = document_depth_max);

// Returns the value for a variable or a property: setting_text(), and a list as strict JSON.
std::string flat_setting(std::string_view bytes);

// Whether the setting `written` of a file already says what the value `stored` means.
bool is_same_setting(std::string_view stored, std::string_view written);

// Whether a program that has only doubles would print the number back unchanged.
bool is_stable_number(const std::string& text);

// Returns what Cairn stores for a number or a date of TOML, such as 160 for 0xA0, or else nullopt.
std::optional<std::string> read_toml_literal(std::string_view text);

// Whether YAML 1.1 reads the text without quotes as true or false.
bool is_yaml_boolean(std::string_view text);
// Whether it reads the text as a date, with or without a time.
bool is_yaml_date(std::string_view text);
// Whether a common parser of YAML 1.1 or 1.2 reads the unquoted text as anything but a string.
bool has_implicit_type(std::string_view text);
// Whether the node is such a text, like False or 010, or else a date of TOML. Within a list,
// Cairn stores these as strings, so only a template can say that they have no quotes.
bool is_implicitly_typed(const DocumentNode& node);

// Returns the JSON that Cairn stores for a list.
std::string compact_json(const DocumentNode& node);
// Whether Cairn would store both trees as the same JSON.
bool are_same_json(const DocumentNode& first, const DocumentNode& second);

// Spring has many spellings for one property, and replaces a list as a whole. So this returns the
// same for server/max-size and server.maxSize[1].
std::string property_of(std::string_view name);

}  // namespace cairn::client
