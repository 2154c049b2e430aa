// Exchanges a name and a password, or an issuer's code, for a token. For the gateway thread.
#pragma once

#include <chrono>
#include <string>

#include "server/service/service.h"
#include "server/service/token_calls.h"

namespace cairn::server {

// How long a sign-in waits for its turn and for a leader. It also ends when its client is gone,
// or the node stops.
struct SignInWait {
    std::chrono::steady_clock::time_point deadline;
    bool needs_leader = false;  // it waits for a leader only for the context's timeout
};

// Returns the user's password token, or `password` itself if that is a valid token. The name is
// looked up in the caller's chosen store, or in `default` if it has chosen none. An administrator
// of `default` can choose any store that has no user with the same name.
//
// It replaces the context's credentials, and fills in its receipt. A wrong name or password is
// Reason::invalid_password, and an open cluster has Refusal::auth_not_enabled.
Awaitable<Result<std::string>> sign_in(Service& service, Context& context, std::string name,
                                       std::string password, SignInWait wait);

// Redeems the code at its issuer, and creates a token for that identity in the store that
// match_identity() finds. It clears the context's credentials.
Awaitable<Result<NewToken>> sign_in(Service& service, Context& context, CodeRequest request,
                                    SignInWait wait);

}  // namespace cairn::server
