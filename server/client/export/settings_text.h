// Turns values into the bytes of a file of settings, and reads those again to check them.
//
// For the main thread. Prints warnings, and throws Failure.
#pragma once

#include <string>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

struct TextOptions {
    Format format = Format::json;
    std::string prefix;  // only messages show it
    importing::Profiles profiles;
    bool allows_shared = false;        // a change may reach other profiles
    bool allows_placeholders = false;  // a value may add a variable to a Compose or .env file
    bool quotes_for_compose = false;   // other readers of a .env file may get other values
};

// Returns a file with sorted keys. For .env, `values` has the names of the variables.
std::string sorted_text(Values values, const TextOptions& options);

// Whether the file is exactly what sorted_text() gives for its own values.
bool is_sorted_text(const ParsedFile& file);

// Returns the file with `values` instead of its `selected` settings. Call adopt_types() first.
std::string edited_text(const ParsedFile& file, const Selection& selected, Values values,
                        const TextOptions& options);

}  // namespace cairn::client::exporting
