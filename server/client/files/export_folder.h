// `cairn export --dir`: makes the files of a folder equal to the values under a prefix.
//
// For the main thread; blocks. Checks all names before it writes a file. Returns the exit status.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

int export_folder(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
