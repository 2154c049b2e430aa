// Passes a command's connection to each `cairn` that runs under it, in one variable. The usual
// variables can't do that: they lack the token's file, and other programs read them too.
//
// For the main thread, before others start.
#pragma once

#include <optional>
#include <string>

#include "server/client/session/connection.h"
#include "server/client/session/contexts.h"
#include "server/settings/environment.h"

namespace cairn::client {

inline constexpr const char* parent_variable = "CAIRN_PARENT";
// The token that the parent got for its user.
inline constexpr const char* parent_token_variable = "CAIRN_PARENT_TOKEN";

struct ParentConnection {
    std::string context_name;      // empty: none
    std::string ignored_variable;  // see Connection
    SavedContext settings;
    // This omits the variables that the parent has already applied or overruled.
    server::Environment variables;
};

// Changes the environment of this process. The variable holds no secret.
void pass_on_connection(const Connection& connection);

// Lets children act as the user without its password, which may have been typed.
void pass_on_user_token(const std::string& token);

// Returns none if no `cairn` has started this one.
std::optional<ParentConnection> find_parent(const server::Environment& environment);

}  // namespace cairn::client
