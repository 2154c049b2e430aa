// `cairn delete --prefix --dry-run`. For the main thread; blocks.
#pragma once

#include <string>

#include "server/client/session/session.h"

namespace cairn::client {

// Prints the names that would be deleted. Returns the exit status, or throws where the
// deletion would fail.
int preview_delete(const std::string& prefix, bool is_atomic, Session& session);

}  // namespace cairn::client
