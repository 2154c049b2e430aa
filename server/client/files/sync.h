// Makes the values under a prefix equal to the files of a folder.
//
// For the main thread; blocks. Returns the exit status, or throws Failure or RequestFailure.
#pragma once

#include <set>
#include <string>

#include "server/client/files/folder_options.h"
#include "server/client/files/folder_reader.h"
#include "server/client/session/session.h"
#include "server/client/values/plan_writer.h"
namespace cairn::client {

// With options.file, `settings` take the place of the files. `toml_literals` names those
// that the file may spell differently, as 0.50 for 0.5.
int sync_folder(const FolderOptions& options, FolderFiles settings,
                const std::set<std::string>& toml_literals, const PlanOptions& writing,
                Session& session);

}  // namespace cairn::client
