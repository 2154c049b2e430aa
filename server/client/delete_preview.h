// `cairn delete --prefix --dry-run`. For the main thread; blocks.
#pragma once

#include "server/client/endpoints.h"
#include "server/client/options.h"

namespace cairn::client {

inline constexpr const char* empty_prefix_text =
    "--prefix: the prefix is empty; name one, such as app/";

// Prints the names that would be deleted. Returns the exit status that the deletion would have.
int preview_delete(const Options& options, Endpoints& endpoints);

}  // namespace cairn::client
