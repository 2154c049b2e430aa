// `cairn sync`: makes the values under a prefix equal to the files of a folder.
//
// For the main thread; blocks. Returns the exit status.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

int sync_folder(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
