// `cairn store create`, `list`, `update`, `delete` and `restore`. For the main thread; blocks.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"
#include "server/client/text.h"

namespace cairn::client {

// Returns the exit status.
int manage_stores(const Options& options, Endpoints& endpoints);

// The stores for `cairn status`; `cluster` is the response to GET /v1/cluster. Null if there is
// only the default one, another one is chosen, or the token may not list them.
Json stores_for_status(const Asked& cluster, Endpoints& endpoints);

}  // namespace cairn::client
