// One WebSocket, between a client and a StreamSource. Beast makes the handshake and the frames, and
// checks and decodes those of the client.
//
// Used on the gateway thread. The close code tells the client why the connection ended; see
// server/docs/streams.md. Silent clients are pinged. Clients that don't answer or read are
// disconnected.
#pragma once

#include <memory>
#include <string_view>

#include "server/connections/connection.h"
#include "server/connections/http/http_response.h"
#include "server/connections/streams/stream_source.h"

namespace cairn::server {

// Takes over the connection of a request that has passed request_gate.h and has this
// Sec-WebSocket-Key. `response` has the headers for the handshake.
void start_websocket(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                     std::string_view key, HttpResponse& response, bool sends_text,
                     std::unique_ptr<StreamSource> source);

}  // namespace cairn::server
