// Makes the values under a prefix equal to the files of a folder.
//
// For the main thread; blocks. Returns the exit status, or throws Failure or RequestFailure.
#pragma once

#include "server/client/files/folder_options.h"
#include "server/client/files/folder_reader.h"
#include "server/client/import/input.h"
#include "server/client/session/session.h"
#include "server/client/values/plan_writer.h"
namespace cairn::client {

// With options.file, `settings` take the place of the files.
int sync_folder(const FolderOptions& options, importing::NamedSettings settings,
                const PlanOptions& writing, Session& session);

}  // namespace cairn::client
