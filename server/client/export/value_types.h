// The types that programs see in a file of settings, and which texts can have them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

enum class ValueType : std::uint8_t { null, string, boolean, number, date, list, table };

// Where YAML 1.1 and 1.2 differ, this is the type that isn't a string.
ValueType type_of(Syntax syntax, const DocumentNode& node);

// Whether the file says that this is a string: with quotes, a tag or lines of its own.
bool is_quoted_string(Syntax syntax, const DocumentNode& node);

// Returns `text` as a scalar without quotes, if that has the type of the boolean, number or date
// `old`.
std::optional<DocumentNode> with_type_of(Syntax syntax, const DocumentNode& old,
                                         const std::string& text);

// Why a user should check the type of an exported value.
enum class TypeNote : std::uint8_t {
    changed,
    doubtful,        // it became a string, although it looks like something else, such as False
    still_string,    // the template has quotes, although it is now true, false or a list
    needs_yaml_1_2,  // older parsers read this number as a string
};

// `old` is null for a new value. `as_strings` is --strings.
std::optional<TypeNote> note_on_type(Syntax syntax, const DocumentNode* old,
                                     const DocumentNode& now, bool as_strings);

}  // namespace cairn::client::exporting
