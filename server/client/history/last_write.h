// Finds the write that `cairn undo --last` takes back. For the main thread; blocks. Throws Failure
// and RequestFailure.
#pragma once

#include <string>

#include "server/client/session/session.h"

namespace cairn::client {

// Finds the newest write of the value `name`, or in that folder; an empty name matches all values.
// Only writes of the token `author` count; if it is empty, those of the caller's token, if any.
// Expiries don't count, and changes of locks only if there are no others. It says on standard error
// what it passes over. Returns one change of that write.
Json find_last_write(const std::string& name, std::string author, Session& session);

// Whether the write of this change seems to be the last step of a command that wrote in several.
bool follows_full_step(const Json& change, Session& session);

}  // namespace cairn::client
