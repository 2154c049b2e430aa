// The handshake of a WebSocket, with Beast.
//
// For the session's coroutine on the gateway thread, which sets the deadline. The router has
// checked the request, so it is always accepted.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/gateway/client_socket.h"
#include "server/http/http_types.h"
#include "server/streams/stream_message.h"

namespace cairn::server {

struct Subprotocol {
    std::string_view name;  // empty: none that both support
    StreamEncoding encoding = StreamEncoding::json;
};

// The first that the client offers and Cairn supports, otherwise JSON without a subprotocol (RFC
// 6455 §4.2.2).
Subprotocol choose_subprotocol(const HttpRequest& request);

struct WebSocketHandshake {
    std::string key;               // of the client
    std::string_view subprotocol;  // empty: none
    std::string headers;           // see HttpResponse::headers
};

// True once the response is sent and the socket is a WebSocket.
net::awaitable<bool, Executor> accept_websocket(ClientSocket& socket,
                                                std::unique_ptr<WebSocketHandshake> handshake);

}  // namespace cairn::server
