// `cairn undo` and `cairn revert`. For the main thread; blocks. Both return the exit status.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Takes back the write or transaction at options.undone_index.
int undo_entry(const Options& options, Endpoints& endpoints);

// Makes the values under options.name what they were at options.at.
int revert_folder(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
