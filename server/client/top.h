// What the nodes know about their clients, for all nodes together: `cairn top`, and when tokens
// were last used. For the main thread; blocks.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"
#include "server/client/text.h"

namespace cairn::client {

// Returns the exit status. Without --once, it runs until a signal or a refusal ends it.
int show_top(const Options& options, Endpoints& endpoints);

// Adds "last_used" to the tokens that a node remembers. Complains about nodes that didn't say.
void add_last_used(const Options& options, Endpoints& endpoints, Json& tokens);

}  // namespace cairn::client
