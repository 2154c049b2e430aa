// `cairn edit`: opens a value in the user's editor, and saves it if nobody else has changed it
// meanwhile.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

// Keeps the value's expiry and lease. For the main thread; blocks. Returns the exit status.
int edit_value(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
