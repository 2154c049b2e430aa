// Writes a tree, or a part of one, as JSON, YAML or TOML. A scalar keeps its style where that can
// spell it. All texts must be valid UTF-8. Pure functions, for any thread.
#pragma once

#include <string>
#include <string_view>

#include "server/client/documents/document.h"

namespace cairn::client {

// Returns a whole file. In TOML, `root` must be a table without a null below it.
std::string document_text(Syntax syntax, const DocumentNode& root);

// These return one line, which is also valid between brackets.
std::string inline_text(Syntax syntax, const DocumentNode& node);
std::string key_text(Syntax syntax, const DocumentNode::Member& member);

// Returns JSON with a line for each member. Each level adds `step` to the indentation.
std::string indented_json(const DocumentNode& node, std::string_view step);

// Returns YAML for a place outside of brackets, with a line for each member and a final line end.
std::string block_yaml(const DocumentNode& node, std::size_t step_columns = 2);

// Returns the header, the values and the inner tables of the table with the dotted key `path`.
// An empty line comes before each header. The top table has an empty `path`, and no header.
std::string toml_sections(const DocumentNode& table, const std::string& path);

// Whether the text needs no escapes in YAML or TOML, apart from the `allowed` characters.
bool has_only_printable(std::string_view text, std::string_view allowed = "");

}  // namespace cairn::client
