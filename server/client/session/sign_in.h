// Exchanges the password of --user for a token. For the main thread; blocks.
#pragma once

#include "server/client/session/session.h"

namespace cairn::client {

// Gives the session's endpoints the token, if its connection has a user. It may ask for the
// password at the terminal. Throws Failure and RequestFailure.
void sign_in(Session& session);

}  // namespace cairn::client
