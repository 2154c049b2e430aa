#include "server/connections/tls_handshake.h"

#include <string>
#include <utility>

#include "server/connections/http/http_response.h"

namespace cairn::server {

using Status = raft::TlsSession::Status;

void TlsHandshake::start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                         const FrontEnd& front_end) {
    const Executor executor = gateway->executor;
    auto handshake =
        std::make_shared<TlsHandshake>(std::move(gateway), std::move(socket), front_end);
    spawn(executor, run(std::move(handshake)), "TLS handshake");
}

TlsHandshake::TlsHandshake(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                           FrontEnd front_end)
    : Connection(std::move(gateway), std::move(socket)),
      front_end_(std::move(front_end)),
      turn_(gateway_->executor) {
    set_deadline(std::chrono::milliseconds(gateway_->options.head_timeout_ms));
}

TlsHandshake::~TlsHandshake() {
    gateway_->handshakes.remove(*this);
}

void TlsHandshake::close() {
    tls_.reset();
    Connection::close();
    gateway_->handshakes.remove(*this);
    turn_.notify();
}

Task TlsHandshake::run(std::shared_ptr<TlsHandshake> self) {
    TlsHandshake& handshake = *self;
    HandshakeQueue& queue = handshake.gateway_->handshakes;
    for (Status status = Status::wants_read; !handshake.is_closed();) {
        const auto type = status == Status::wants_read ? Socket::wait_read : Socket::wait_write;
        const auto [error] = co_await handshake.socket_.plain().async_wait(type, as_value);
        if (error || handshake.is_closed()) {
            co_return;
        }
        if (!handshake.tls_) {
            handshake.clear_deadline();  // the wait for the first step isn't the client's fault
        }
        queue.wait_for_turn(handshake);
        co_await handshake.turn_.wait();
        if (handshake.is_closed()) {
            co_return;
        }
        status = handshake.step();
        if (status == Status::done) {
            handshake.socket_.secure(std::move(handshake.tls_));
            if (!handshake.socket_.common_name().empty()) {
                queue.record_authenticated(handshake);
            }
            take_first_slot(*handshake.gateway_, handshake.socket_);
            handshake.front_end_.start(handshake.gateway_, handshake.hand_over());
            co_return;
        }
        if (status == Status::failed) {
            handshake.fail();
            co_return;
        }
        queue.wait_for_client(handshake, handshake.tls_->has_sent());
    }
}

Status TlsHandshake::step() {
    if (!tls_) {
        tls_ = std::make_unique<raft::TlsSession>(gateway_->options.tls->get(),
                                                  socket_.plain().native_handle(),
                                                  raft::TlsSession::Side::server);
        tls_->set_protocols(front_end_.protocols);
        set_deadline(std::chrono::milliseconds(gateway_->options.head_timeout_ms));
    }
    return tls_->handshake();
}

void TlsHandshake::fail() {
    gateway_->statistics->handshakes_failed.add();
    if (tls_->met_http()) {
        const std::string bytes = last_response_bytes(
            refusal(400, "This port speaks HTTPS; use https:// instead of http://."));
        boost::system::error_code ignored;  // it is closed in any case
        socket_.plain().write_some(net::buffer(bytes), ignored);
        socket_.plain().shutdown(Socket::shutdown_send, ignored);
    }
}

}  // namespace cairn::server
