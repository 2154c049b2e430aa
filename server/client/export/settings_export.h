// `cairn export` with --format, --output or --template.
//
// For the main thread; blocks. Returns the exit status, or throws Failure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/client/export/parsed_file.h"
#include "server/client/files/folder_options.h"
#include "server/client/processes/variables.h"
#include "server/client/session/session.h"

namespace cairn::client::exporting {

struct SettingsOptions {
    std::optional<Format> format;  // if it is missing, the template's content decides
    std::string template_path;     // empty: none; "-": standard input
    std::string output;            // empty: standard output
    std::vector<std::string> profiles;
    bool as_strings = false;
    // See TextOptions for these three.
    bool allows_shared = false;
    bool allows_placeholders = false;
    bool quotes_for_compose = false;
    VariableOptions variables;  // its prefixes count for every format
};

// `folders` has the values of each prefix.
int export_settings(const SettingsOptions& options, FolderOptions folder,
                    std::vector<Values> folders, Session& session);

}  // namespace cairn::client::exporting
