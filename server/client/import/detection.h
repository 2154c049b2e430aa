// Finds the format of a file. For one thread.
#pragma once

#include <string>
#include <string_view>

#include "server/client/import/formats.h"

namespace cairn::client::importing {

struct Detected {
    Format format = Format::cairn;
    std::string note = {};  // for the user, if another format would give other values; else empty
    bool may_be_settings = false;  // it resembles an export, but has the extension of settings
    bool is_empty = false;         // it has only white space
};

// `named` is one of the choices of --format, or empty. Then the content decides, and for lines of
// names and values the extension of report.path() comes first. Nested settings need their
// extension. Throws Failure if the file has no such format, or could have two that give different
// values. Without an extension, `export` or names like DB_HOST indicate .env, and names like
// db.host or comments with ! indicate properties.
Detected detect_format(std::string_view named, const Spool& text, const InputReport& report);

// The same for a file that should have settings. Nested ones need no extension here.
Detected detect_settings_format(std::string_view named, const Spool& text,
                                const InputReport& report);

// Returns the format that --format names, or else the format of settings that `path` shows.
std::optional<Format> named_format(std::string_view named, std::string_view path);

}  // namespace cairn::client::importing
