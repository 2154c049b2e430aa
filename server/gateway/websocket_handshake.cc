#include "server/gateway/websocket_handshake.h"

#include <algorithm>

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/websocket/stream.hpp>

#include "server/base/optional_whitespace.h"

namespace cairn::server {
namespace {

namespace http = boost::beast::http;
namespace websocket = boost::beast::websocket;

constexpr Subprotocol subprotocols[] = {
    {"cairn.v1.json", StreamEncoding::json},
    {"cairn.v1.proto", StreamEncoding::protobuf},
};

// The first of the list that Cairn supports.
Subprotocol choose(std::string_view list) {
    while (!list.empty()) {
        const std::size_t end = std::min(list.find(','), list.size());
        const std::string_view offered = trim(list.substr(0, end));
        for (const Subprotocol& ours : subprotocols) {
            if (offered == ours.name) {
                return ours;
            }
        }
        list.remove_prefix(std::min(end + 1, list.size()));
    }
    return {};
}

}  // namespace

Subprotocol choose_subprotocol(const HttpRequest& request) {
    for (const auto& [name, value] : request.headers) {
        if (equal_ignoring_case(name, "Sec-WebSocket-Protocol")) {
            const Subprotocol chosen = choose(value);
            if (!chosen.name.empty()) {
                return chosen;
            }
        }
    }
    return {};
}

net::awaitable<bool, Executor> accept_websocket(ClientSocket& socket,
                                                std::unique_ptr<WebSocketHandshake> handshake) {
    // Beast would read only one of several Connection headers.
    http::request<http::empty_body> request(http::verb::get, "/", 11);
    request.set(http::field::host, "localhost");
    request.set(http::field::connection, "Upgrade");
    request.set(http::field::upgrade, "websocket");
    request.set(http::field::sec_websocket_version, "13");
    request.set(http::field::sec_websocket_key, handshake->key);
    // Without permessage-deflate.
    websocket::stream<ClientSocket&, false> stream(socket);
    stream.set_option(
        websocket::stream_base::decorator([&handshake](websocket::response_type& response) {
            for (const auto& [name, value] : split_headers(handshake->headers)) {
                response.insert(boost::beast::string_view(name.data(), name.size()),
                                boost::beast::string_view(value.data(), value.size()));
            }
            const std::string_view date = http_date();
            response.set(http::field::date, boost::beast::string_view(date.data(), date.size()));
            // Otherwise Beast would add its own name.
            response.set(http::field::server, "cairn");
            const std::string_view subprotocol = handshake->subprotocol;
            if (!subprotocol.empty()) {
                response.set(http::field::sec_websocket_protocol,
                             boost::beast::string_view(subprotocol.data(), subprotocol.size()));
            }
        }));
    const auto [error] = co_await stream.async_accept(request, as_value);
    co_return !error;
}

}  // namespace cairn::server
