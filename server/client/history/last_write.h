// Finds the write that `cairn undo --last` takes back. For the main thread; blocks. Throws Failure
// and RequestFailure.
#pragma once

#include <string>

#include "server/client/session/session.h"

namespace cairn::client {

// Finds the newest write of the value `name`, or in that folder; an empty name matches all values.
// Expiries don't count, and changes of locks in the folder count only if there are no others. It
// fails if it would pass over a temporary value that still exists and may not be a lock. Returns
// one change of that write.
Json find_last_write(const std::string& name, Session& session);

// Whether the write of this change seems to be the last step of a command that wrote in several.
bool follows_full_step(const Json& change, Session& session);

}  // namespace cairn::client
