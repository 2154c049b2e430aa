// Shows members, stores and tokens to people, by the rules of text.h. Pure functions, any thread.
#pragma once

#include <string>

#include "server/client/api/json.h"
namespace cairn::client {

// The response to GET /v1/cluster. For the status, each member also has its own "version" and
// "ready", and there can be "stores".
std::string status_text(const Json& cluster);
std::string members_text(const Json& cluster);

// "stores" of GET /v1/stores.
std::string stores_text(const Json& stores);

// Returns the cluster's id, after its name if it has one.
std::string cluster_label(const Json& cluster);
// Lists what a token may do, such as `read "a/", backup`.
std::string access_text(const Json& token);
// Takes "tokens" of GET /v1/tokens; a token can also have "last_used".
std::string tokens_text(const Json& tokens);

}  // namespace cairn::client
