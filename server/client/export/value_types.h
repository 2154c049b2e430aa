// Decides the types of an export: a value's record counts first, and then the file that it
// replaces. Pure.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// Gives each value without a record the type that it has in the place of the file's setting. After
// that, the bytes of a string are its exact text.
void adopt_types(Syntax syntax, const Selection& file, Values& values);

// For --strings. Lists, maps, null and the `excluded` names keep their types.
void make_strings(const std::set<std::string>& excluded, Values& values);

// Returns `text` as a scalar without quotes, if that has the type of the boolean, number or date
// `old`.
std::optional<DocumentNode> with_type_of(Syntax syntax, const DocumentNode& old,
                                         const std::string& text);

}  // namespace cairn::client::exporting
