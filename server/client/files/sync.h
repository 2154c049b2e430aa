// Makes the values under a prefix equal to the files of a folder.
//
// For the main thread; blocks. Returns the exit status.
#pragma once

#include "server/client/files/folder_options.h"
#include "server/client/session/session.h"
#include "server/client/values/plan_writer.h"
namespace cairn::client {

int sync_folder(const FolderOptions& options, const PlanOptions& writing, Session& session);

}  // namespace cairn::client
