// Makes the values under a prefix equal to the files of a folder.
//
// For the main thread; blocks. Returns the exit status, or throws Failure or RequestFailure.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "fsm/marks.h"
#include "server/client/documents/document.h"
#include "server/client/files/folder_options.h"
#include "server/client/files/folder_reader.h"
#include "server/client/plans/plan_options.h"
#include "server/client/session/session.h"

namespace cairn::client {

// The content of a file of settings, by name.
struct FileSettings {
    FolderFiles values;
    std::map<std::string, fsm::ValueType> types;  // only the known ones
    std::optional<Syntax> syntax;                 // none: the format has no types
};

// With options.file, `settings` take the place of the files. Locks, and leases that values are tied
// to, are left out.
int sync_folder(const FolderOptions& options, FileSettings settings, const PlanOptions& writing,
                Session& session);

}  // namespace cairn::client
