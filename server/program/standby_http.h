// The HTTP responses of a node that is no member. A pure function.
#pragma once

#include <string>
#include <string_view>

#include "server/lifecycle/evidence.h"

namespace cairn::server {

// `request` begins with the head; a body is ignored. An allowed POST /v1/cluster/init is recorded
// in `inbox`. `admin_token_hash` is empty if the node has no token.
std::string standby_response(std::string_view request, const Presence& presence,
                             const std::string& admin_token_hash, Inbox& inbox);

}  // namespace cairn::server
