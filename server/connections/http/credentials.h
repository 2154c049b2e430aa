// Where an HTTP request has its secrets.
//
// Pure functions for any thread. The results are views of the request, and may be anything.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/connections/http/http_types.h"
#include "server/service/caller.h"

namespace cairn::server {

inline constexpr std::string_view login_cookie = "cairn_login";

// Whether the path belongs to OpenFeature's remote evaluation protocol.
bool is_ofrep(const HttpRequest& request);

// The token in Authorization, in a subprotocol of a WebSocket, or in OFREP's X-API-Key. A proxy
// that has a certificate may pass on its own keys in that header, so then only our tokens count.
std::optional<std::string_view> credentials_of(const HttpRequest& request,
                                               bool has_certificate = false);

// The store in Cairn-Store or the query. If they differ, or the query is malformed, the result is
// the name of no store.
std::optional<std::string> store_of(const HttpRequest& request);

// The cookie of POST /v1/session, if it is a login that the caller's node knows; otherwise empty.
// While the node lacks the tokens of a store, it can also return a login that may be valid.
std::string_view login_of(const HttpRequest& request, const Caller& caller);

struct LoginCookie {
    std::string_view name;
    std::string_view secret;
};
// A browser sends a host's cookies to all its ports, so some can belong to other clusters.
std::vector<LoginCookie> login_cookies_of(const HttpRequest& request);
// Returns the name under which a new login replaces that of the caller's cluster, and no other.
std::string login_cookie_name(const HttpRequest& request, const Caller& caller);

// Whether proxies add a header with this name to the requests that they forward.
bool is_proxy_header(std::string_view name);

}  // namespace cairn::server
