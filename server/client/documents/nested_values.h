// Turns values into one nested document, which `cairn import` turns back into the same values.
// Pure functions, for any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "server/base/expected.h"
#include "server/client/documents/document.h"

namespace cairn::client {

// Parses the value into an empty document, if it is a JSON list or {}. Otherwise, or if the list
// would be nested deeper than `depth_max`, it returns null.
const DocumentNode* parse_list_value(std::string_view bytes, Document& document,
                                     std::size_t depth_max = document_depth_max);

// Whether both are lists that differ at most in white space and escapes.
bool are_same_list(std::string_view first, std::string_view second);

// `values` are by the rest of their names after `prefix`, which only errors show. `syntax` is JSON
// or YAML. With `as_strings`, no value becomes a number or a boolean.
server::Expected<std::string> nested_text(const std::map<std::string, std::string>& values,
                                          const std::string& prefix, Syntax syntax,
                                          bool as_strings);

}  // namespace cairn::client
