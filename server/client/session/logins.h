// The tokens of `cairn login`, in $XDG_CONFIG_HOME/cairn/logins. For the main thread; blocks.
//
// Each combination of endpoint, store and client certificate has its own private token file. So a
// context and --endpoint find the same sign-in, and no other address gets its token.
#pragma once

#include <string>

#include "server/client/session/connection.h"
#include "server/settings/environment.h"

namespace cairn::client {

// Returns an empty string if the environment names no home.
std::string logins_folder(const server::Environment& environment);

// Returns the token file of the sign-in that was made for all endpoints of `connection`, or an
// empty string. A store without its own sign-in uses that of the default store, because the
// cluster's administrators may choose any store.
std::string find_login(const std::string& folder, const Connection& connection);

// These throw Failure.
void save_login(const std::string& folder, const Connection& connection, const std::string& token);
// Removes every file with this token.
void remove_login(const std::string& folder, const std::string& token);

}  // namespace cairn::client
