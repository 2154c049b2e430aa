// A stream of the JSON gateway on a WebSocket: one request or response in each message.
//
// For the gateway thread.
#pragma once

#include <optional>
#include <string_view>

#include "server/connections/connection.h"
#include "server/connections/http/http_response.h"
#include "server/connections/http/http_types.h"
#include "server/etcd/methods/methods.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {

// The token of a handshake without Authorization: in the subprotocols "Bearer, TOKEN", or in the
// cookie `token`.
std::optional<std::string_view> websocket_token_of(const HttpRequest& http);

// Takes over the socket of a connection whose handshake has passed all checks. `response` has the
// headers for the handshake.
void start_json_websocket(GatewayState& gateway, ClientSocket socket, const HttpRequest& http,
                          const Method& method, const Context& context, HttpResponse& response);

}  // namespace cairn::server::etcd
