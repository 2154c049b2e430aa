// Spells the new value of a setting as a person would type it in its place in the template.
// For one thread.
#pragma once

#include <string_view>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// Returns the node for `bytes` in the place of `old`. It shares the unchanged parts of a list with
// `old`; `owner` gets the others. `as_string` is --strings.
const DocumentNode& revise_value(Syntax syntax, const DocumentNode& old, std::string_view bytes,
                                 bool as_string, Document& owner);

}  // namespace cairn::client::exporting
