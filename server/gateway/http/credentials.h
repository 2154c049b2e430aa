// Where an HTTP request has its secrets.
//
// Pure functions for any thread. The results are views of the request, and may be anything.
#pragma once

#include <optional>
#include <string_view>

#include "server/gateway/http/http_types.h"
#include "server/service/caller.h"

namespace cairn::server {

inline constexpr std::string_view login_cookie = "cairn_login";

// The token in Authorization, or in a subprotocol of a WebSocket.
std::optional<std::string_view> credentials_of(const HttpRequest& request);

// The cookie of POST /v1/session, if it is a login that the caller's node knows; otherwise empty.
std::string_view login_of(const HttpRequest& request, const Caller& caller);

}  // namespace cairn::server
