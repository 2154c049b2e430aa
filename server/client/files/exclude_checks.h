// Finds --exclude patterns that miss the files they are meant for, which are often secrets.
//
// For the main thread; blocks.
#pragma once

#include <optional>
#include <string>

#include "server/client/files/folder_options.h"
#include "server/client/files/folder_reader.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/values/listing.h"

namespace cairn::client {

// Why `pattern` can't match in any state of `directory`, and what to write; none if it can.
std::optional<std::string> exclusion_fault(const std::string& directory,
                                           const std::string& pattern);

// Throws Failure if a pattern matches no file or value but would as a path or as a list.
// Call it before excluded names are removed from `values`, and from the `settings` of a file.
void check_exclusions(const FolderOptions& options, IgnoreRules& rules, const StoredValues& values,
                      const FolderFiles& settings = {});

}  // namespace cairn::client
