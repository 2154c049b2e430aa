// The TLS handshake of a client that has just connected.
//
// Used on the gateway thread and owned by its coroutine. There is no session before it ends.
#pragma once

#include <memory>

#include "raft/peers/tls.h"
#include "server/connections/connection.h"

namespace cairn::server {

class TlsHandshake : public Connection, private HandshakeQueue::Handshake {
 public:
    // Starts a session of the front end once the client has finished the handshake.
    static void start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                      const FrontEnd& front_end);

    TlsHandshake(std::shared_ptr<GatewayState> gateway, ClientSocket socket, FrontEnd front_end);
    ~TlsHandshake() override;

    void close() override;
    void drain() override { close(); }

 private:
    static Task run(std::shared_ptr<TlsHandshake> self);
    void take_step() override { turn_.resume(); }
    void give_way() override { reject(ClientLimit::handshakes); }
    // OpenSSL has buffers for a message and for a record in each direction.
    std::size_t buffer_bytes() const override { return tls_ ? 48 * 1024 : 0; }
    raft::TlsSession::Status step();
    void fail();

    const FrontEnd front_end_;
    std::unique_ptr<raft::TlsSession> tls_;  // null before the first step and after close()
    Event turn_;
};

}  // namespace cairn::server
