// `cairn export --dir`: makes the files of a folder equal to the values under a prefix.
//
// For the main thread; blocks. Checks all names before it writes a file. Returns the exit status,
// or throws Failure or RequestFailure.
#pragma once

#include "server/client/files/folder_options.h"
#include "server/client/session/session.h"
#include "server/client/values/listing.h"

namespace cairn::client {

// It prints `diff` after the changed files, if there are any.
int export_folder(const FolderOptions& options, StoredValues values, Session& session,
                  std::string_view diff = "");

}  // namespace cairn::client
