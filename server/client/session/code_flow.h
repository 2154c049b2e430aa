// The browser's part of `cairn login`: OpenID Connect's code flow with PKCE, and a redirect to
// loopback (RFC 8252). For the main thread; blocks.
#pragma once

#include <cstdint>

#include "server/client/api/cluster_requests.h"
#include "server/client/api/json.h"

namespace cairn::client {

// Prints the address of `issuer`, an entry of ListIssuers, and waits up to ten minutes for the
// redirect, on `port` or pasted into standard input. Throws Failure.
RedeemCode authorize_in_browser(const Json& issuer, std::uint16_t port, bool opens_browser);

}  // namespace cairn::client
