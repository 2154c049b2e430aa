#include "server/connections/gateway.h"

#include <cerrno>
#include <chrono>
#include <tuple>
#include <utility>

#include <boost/asio/dispatch.hpp>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "raft/peers/listening.h"
#include "server/base/address.h"
#include "server/connections/connection_limits.h"
#include "server/connections/tls_handshake.h"

namespace cairn::server {
namespace {

bool prepare(Socket& socket, const GatewayOptions& options) {
    boost::system::error_code error;
    socket.set_option(net::ip::tcp::no_delay(true), error);
    if (!error) {
        socket.non_blocking(true, error);
    }
    const int unsent_bytes = options.socket_unsent_bytes_max;
    if (unsent_bytes > 0 && ::setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_NOTSENT_LOWAT,
                                         &unsent_bytes, sizeof unsent_bytes) != 0) {
        spdlog::debug("can't set TCP_NOTSENT_LOWAT for a client: errno {}", errno);
    }
    return !error;
}

}  // namespace

struct Gateway::Listener {
    Listener(const Executor& executor, FrontEnd of_port)
        : front_end(std::move(of_port)), acceptor(executor), pause(executor) {}

    void stop() {
        boost::system::error_code ignored;  // it is closed in any case
        acceptor.close(ignored);
        pause.cancel();
    }

    const FrontEnd front_end;
    Acceptor acceptor;
    Timer pause;
    std::vector<Gateway*> gateways;  // they take turns; the first one's thread accepts
};

struct Gateway::Sweeper {
    explicit Sweeper(std::shared_ptr<GatewayState> gateway_state)
        : state(std::move(gateway_state)), timer(state->executor) {}

    void sweep();
    void stop() {
        stopped = true;
        timer.cancel();
    }

    std::shared_ptr<GatewayState> state;
    Timer timer;
    ConnectionLimits limits{*state};
    TimePoint drain_deadline = TimePoint::max();
    std::uint64_t reviewed_tokens = 0;  // TokenView::version()
    std::uint64_t seen_denials = 0;
    bool stopped = false;
};

void Gateway::Sweeper::sweep() {
    // Deadlines count from the sweep before they were set. Without this, they would end too early.
    const TimePoint last_sweep = std::exchange(state->now, std::chrono::steady_clock::now());
    const bool is_over = drain_deadline <= state->now;
    const std::uint64_t tokens = state->service->view().tokens.version();
    const bool has_new_tokens = std::exchange(reviewed_tokens, tokens) != tokens;
    const Pool& pool = state->service->pool();
    const std::optional<Pressure> pressure = pool.pressure(seen_denials, last_sweep);
    // close() only begins the end of a connection: the vector stays as it is.
    for (const ConnectionRow& row : state->connections) {
        Connection* const connection = row.connection;
        if (is_over) {
            connection->close();
        } else if (row.deadline <= last_sweep) {
            connection->expire();
        }
        if (has_new_tokens && !connection->is_closed()) {
            connection->review_access();
        }
        if (pressure) {
            connection->evict(*pressure);
        }
    }
    state->handshakes.schedule();
    state->excess.expire(state->now - std::chrono::milliseconds(state->options.linger_timeout_ms));
    limits.sweep();
    if (is_over) {
        state->service->stop();  // calls in progress keep their connections
    }
}

Gateway::Gateway(std::shared_ptr<Service> service, const GatewayOptions& options)
    : state_(std::make_shared<GatewayState>(std::move(service), options)),
      sweeper_(std::make_shared<Sweeper>(state_)) {}

Gateway::~Gateway() {
    for (const std::shared_ptr<Listener>& listener : listeners_) {
        listener->stop();
    }
    sweeper_->stop();
    state_->draining = true;
    state_->on_empty = nullptr;
    for (const ConnectionRow& row : state_->connections) {
        row.connection->close();
    }
    state_->service->stop();
}

Expected<> Gateway::listen(const std::string& host, std::uint16_t port, FrontEnd front_end) {
    auto listener = std::make_shared<Listener>(state_->executor, std::move(front_end));
    boost::system::error_code error = raft::listen_on(host, port, listener->acceptor);
    if (!error) {
        listener->acceptor.non_blocking(true, error);
    }
    if (error) {
        return Error::unavailable("can't listen on " + Address{host, port}.text() + ": " +
                                  error.message());
    }
    port_ = listener->acceptor.local_endpoint().port();
    listeners_.push_back(std::move(listener));
    return {};
}

void Gateway::start(const std::vector<Gateway*>& others) {
    for (const std::shared_ptr<Listener>& listener : listeners_) {
        listener->gateways = {this};
        listener->gateways.insert(listener->gateways.end(), others.begin(), others.end());
        spawn(state_->executor, accept_loop(listener), "HTTP listener");
    }
    spawn(state_->executor, sweep_loop(sweeper_), "gateway sweeper");
}

// A lack of file descriptors or memory doesn't end it.
Task Gateway::accept_loop(std::shared_ptr<Listener> listener) {
    // With one connection per turn of a busy event loop, a client would wait for many seconds
    // behind another client's burst.
    constexpr std::size_t batch_max = 16;
    std::size_t batch_left = 0;
    std::size_t turn = 0;
    bool is_failing = false;
    while (listener->acceptor.is_open()) {
        Gateway* gateway = listener->gateways[turn];
        net::ip::tcp::endpoint remote;
        Socket socket(gateway->executor());
        boost::system::error_code error = net::error::would_block;
        // Beyond the limit, a batch would displace connections before their requests are read.
        if (batch_left > 0 && !listener->gateways.front()->state_->excess.has_unknown()) {
            --batch_left;
            listener->acceptor.accept(socket, remote, error);
        }
        if (error == net::error::would_block) {
            std::tie(error, socket) =
                co_await listener->acceptor.async_accept(gateway->executor(), remote, as_value);
            batch_left = batch_max - 1;
        }
        if (!listener->acceptor.is_open()) {
            co_return;
        }
        if (!error) {
            is_failing = false;
            remote.address(raft::unmapped(remote.address()));
            gateway->adopt(ClientSocket(std::move(socket), remote), listener->front_end);
            turn = (turn + 1) % listener->gateways.size();
            // It only slows down, so that a burst on one port doesn't block the probes on another.
            if (gateway->state_->handshakes.has_backlog()) {
                listener->pause.expires_after(std::chrono::milliseconds(5));
                co_await listener->pause.async_wait(as_value);
            }
        } else if (error != net::error::connection_aborted &&
                   error != net::error::connection_reset && error != net::error::interrupted) {
            if (!std::exchange(is_failing, true)) {
                spdlog::warn("can't accept HTTP connections: {}; retrying", error.message());
            }
            listener->pause.expires_after(std::chrono::milliseconds(100));
            co_await listener->pause.async_wait(as_value);
        }
    }
}

void Gateway::adopt(ClientSocket socket, const FrontEnd& front_end) {
    net::dispatch(state_->executor,
                  [state = state_, socket = std::move(socket), front_end]() mutable {
                      take(state, std::move(socket), front_end);
                  });
}

void Gateway::take(const std::shared_ptr<GatewayState>& state, ClientSocket socket,
                   const FrontEnd& front_end) {
    if (state->draining) {
        return;  // closed by its destructor
    }
    if (!prepare(socket.plain(), state->options)) {
        return;  // the client has disconnected
    }
    take_first_slot(*state, socket);
    if (state->options.tls) {
        TlsHandshake::start(state, std::move(socket), front_end);
    } else {
        front_end.start(state, std::move(socket));
    }
}

void Gateway::drain(std::function<void()> done) {
    for (const std::shared_ptr<Listener>& listener : listeners_) {
        listener->stop();
    }
    state_->draining = true;
    state_->service->drain();
    sweeper_->drain_deadline = std::chrono::steady_clock::now() +
                               std::chrono::milliseconds(state_->options.drain_timeout_ms);
    // Posted, since the destructor of the last connection is no place to end a gateway.
    state_->on_empty = [sweeper = sweeper_, executor = state_->executor, done = std::move(done)] {
        sweeper->stop();
        net::post(executor, done);
    };
    if (state_->connections.empty()) {
        state_->on_empty();
        return;
    }
    for (const ConnectionRow& row : state_->connections) {
        row.connection->drain();
    }
}

Task Gateway::sweep_loop(std::shared_ptr<Sweeper> sweeper) {
    const std::chrono::milliseconds interval(sweeper->state->options.sweep_interval_ms);
    while (!sweeper->stopped) {
        sweeper->sweep();
        sweeper->timer.expires_after(interval);
        co_await sweeper->timer.async_wait(as_value);
    }
}

}  // namespace cairn::server
