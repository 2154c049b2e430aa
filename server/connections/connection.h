// What all connections of one gateway have in common.
//
// Used on the gateway thread. Its coroutines keep a connection alive, and all connections keep
// the GatewayState alive, even after the end of the gateway. Connections have no timers: the
// gateway checks their deadlines a few times per second.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/asio/buffer.hpp>

#include "server/base/coroutine.h"
#include "server/base/random_number.h"
#include "server/budget/pool.h"
#include "server/connections/client_socket.h"
#include "server/connections/connection_table.h"
#include "server/connections/excess_connections.h"
#include "server/connections/gateway_options.h"
#include "server/connections/handshake_queue.h"
#include "server/connections/http/request_trace.h"
#include "server/connections/streams/send_turns.h"
#include "server/observe/access_log.h"
#include "server/service/service.h"

namespace cairn::server {

using TimePoint = std::chrono::steady_clock::time_point;

class Connection;

// What the connections of one client have in common: the IPv4 address, or the first 64 bits of an
// IPv6 address, since a client usually has all of those. An IPv4-mapped IPv6 address counts as
// IPv4.
std::uint64_t address_key(const net::ip::address& address);

Problem too_many_connections(std::string_view reason);

struct GatewayState : std::enable_shared_from_this<GatewayState> {
    GatewayState(std::shared_ptr<Service> of_thread, const GatewayOptions& gateway_options)
        : executor(of_thread->executor()),
          service(std::move(of_thread)),
          options(gateway_options),
          turns(
              [this] { net::post(executor, [self = shared_from_this()] { self->turns.run(); }); }),
          excess(options.excess_places) {}

    bool is_draining() const { return draining || service->is_draining(); }
    // The client's id for a request, or else a new one.
    std::string request_id_of(const Context& context) {
        return context.request_id.empty() ? request_ids.next() : context.request_id;
    }

    Executor executor;
    const std::shared_ptr<Service> service;
    const GatewayOptions options;
    const std::shared_ptr<GatewayStatistics> statistics = service->statistics();
    SendTurns turns;  // of the streams
    ConnectionTable connections;
    std::uint32_t sweeps = 0;
    HandshakeQueue handshakes{turns};
    ExcessConnections excess;
    // Of the last sweep, which is exact enough for deadlines.
    TimePoint now = std::chrono::steady_clock::now();
    RequestIds request_ids{random_number()};
    // For one call at a time, so that idle connections need no buffers.
    std::vector<net::const_buffer> outgoing_buffers;
    bool draining = false;
    std::function<void()> on_empty;  // called at the end of the last connection
};

// What a port speaks. For any thread.
struct FrontEnd {
    std::string_view protocols;  // see TlsSession::set_protocols()
    // Serves a new connection on its gateway's thread, after the TLS handshake if there is one.
    std::function<void(std::shared_ptr<GatewayState> gateway, ClientSocket socket)> start;
};

class Connection : private ActivityListener {
 public:
    // The buffers of a connection that isn't busy are measured this rarely.
    static constexpr std::uint32_t sweeps_per_measurement = 16;

    Connection(std::shared_ptr<GatewayState> gateway, ClientSocket socket);
    ~Connection() override;
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;

    // Ends it at once. Destroys nothing before the next turn of the event loop.
    virtual void close() {
        is_closed_ = true;
        row().is_busy = true;
        socket_.close();
    }
    // Called after its deadline.
    virtual void expire() { close(); }
    // It is beyond the limit, and its place is needed or its time is over.
    virtual void turn_away() { close(); }
    // Memory is short.
    virtual void evict(const Pressure& pressure) {
        if (!is_closed_ && pressure.evicts(*account(), waiting_since_)) {
            close();
        }
    }
    // Finishes the request in progress, then ends it.
    virtual void drain() = 0;
    // The tokens have changed: ends it if its client isn't admitted any more.
    virtual void review_access() {}

    // Counts that the node refuses it, after its slot was denied.
    void count_refusal();
    // Closes it, frees its slot and its socket's buffers at once, and counts that.
    void reject(ClientLimit limit);
    // At most once in a sweep: trims it if it has become idle, and updates its charge for
    // Use::socket.
    void review_memory(bool is_measured);

    TimePoint opened_at() const { return opened_at_; }
    GatewayState& gateway() const { return *gateway_; }
    ClientSocket& socket() { return socket_; }
    const net::ip::tcp::endpoint& remote() const { return socket_.remote(); }
    std::string remote_text() const;  // address and port
    bool is_closed() const { return is_closed_; }
    // Of its last request, or of its address before the first.
    const SharedAccount& account() const { return account_; }

    // While it holds memory for a client that has to send or take more: called at the beginning,
    // and whenever the client has.
    void wait_for_client() { waiting_since_ = gateway_->now; }
    void stop_waiting_for_client() { waiting_since_ = TimePoint::max(); }

    TimePoint deadline() const { return deadline_; }
    void set_deadline(std::chrono::milliseconds from_now) {
        set_deadline_at(gateway_->now + from_now);
    }
    void set_deadline_at(TimePoint at) {
        if (std::exchange(deadline_, at) != at) {
            row().deadline = at;
        }
    }
    // For sending this much.
    void set_write_deadline(std::size_t bytes) {
        const GatewayOptions& options = gateway_->options;
        set_deadline(std::chrono::milliseconds(options.write_timeout_ms) + options.time_for(bytes));
    }
    void clear_deadline() { set_deadline_at(TimePoint::max()); }

 protected:
    // What it holds beyond its idle size, and has no other charge for.
    virtual std::size_t buffer_bytes() const { return 0; }
    // Frees what an idle connection doesn't need.
    virtual void trim() {}

    // Counts the connection for the user of a request. If that is one too many, it loses its slot
    // and must end after the response, and this returns why unless the purpose is served anyway.
    std::optional<Problem> take_slot(Context& context, ExcessConnections::Purpose purpose);
    // Another session takes over the socket.
    ClientSocket hand_over() {
        excess_place_.unlink();
        socket_.set_listener(nullptr);
        return std::move(socket_);
    }

    std::shared_ptr<GatewayState> gateway_;
    ClientSocket socket_;

 private:
    ConnectionRow& row() { return gateway_->connections[place_]; }
    void on_activity() override { row().is_busy = true; }

    SharedAccount account_;
    ExcessConnections::Place excess_place_{*this};
    TimePoint waiting_since_ = TimePoint::max();
    std::size_t place_;  // in gateway_->connections
    TimePoint deadline_ = TimePoint::max();
    const TimePoint opened_at_ = gateway_->now;
    std::uint32_t idle_sweeps_ = 0;
    bool is_closed_ = false;
};

// Counts a socket that has sent no request: for the user of its certificate, or else like a request
// without a token. If that is one too many, it has no slot.
void take_first_slot(GatewayState& gateway, ClientSocket& socket);

// Counts a request for the metrics, and writes its line if there is an access log. `line` has the
// target, the status, the bytes and the duration, and the id if the client has been told one.
void log_request(Connection& connection, const Context& context, AccessLine line,
                 std::optional<Code> problem);

}  // namespace cairn::server
