// What the HTTP/1.1 connections of both front ends do alike: who sends a request, whether there is
// room for it, and writing the response.
//
// Used on the gateway thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/connections/connection.h"
#include "server/connections/request_reader.h"

namespace cairn::server {

class HttpConnection : public Connection {
 public:
    void close() override;
    void expire() override;
    void drain() override;

 protected:
    HttpConnection(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    std::size_t buffer_bytes() const override { return reader_.uncharged_bytes(); }
    // For a request whose head has come, and which has this token.
    void identify(std::optional<std::string_view> credentials);
    // Counts a response that exists now, instead of the room that was made for it. False if its
    // account has too much, and had made no room.
    bool charge_response(std::size_t bytes);
    // Sends what the socket takes at once, and returns the rest.
    std::string_view write_at_once(std::string_view bytes);
    // False if the connection is lost.
    Awaitable<bool> write(std::string_view head, std::string_view body);

    RequestReader reader_;
    Context context_;
    WaitingCharge response_charge_;

 private:
    const std::string common_name_;  // of its certificate; empty: none
};

}  // namespace cairn::server
