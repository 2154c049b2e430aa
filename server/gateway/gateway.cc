#include "server/gateway/gateway.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <string_view>
#include <utility>

#include <boost/asio/dispatch.hpp>

#include "raft/peers/listening.h"
#include "server/api/router.h"
#include "server/base/address.h"
#include "server/gateway/http_session.h"
#include "server/gateway/tls_handshake.h"
#include "server/http/problem.h"

namespace cairn::server {
namespace {

// Why one more connection is too many, or empty.
std::string_view refusal_of(const GatewayOptions& options, const Socket& socket) {
    const ConnectionCount::Counts counts = options.connections->get(address_key(socket));
    if (counts.all >= options.connections_max) {
        return "This node has too many connections (--max-connections); use another node.";
    }
    if (counts.from_address >= options.connections_per_address_max) {
        return "There are too many connections from your address (--max-connections-per-address); "
               "close some of them.";
    }
    return {};
}

// Of the whole process, which keeps few file descriptors in reserve.
constexpr int waiting_refusals_max = 32;
constexpr std::chrono::milliseconds refusal_wait{200};

// A connection that is one too many gets 503, or the time to retry if it is an EventSource. Only
// the request says which, so a few may wait a moment for it.
class RefusedConnection {
 public:
    RefusedConnection(std::shared_ptr<GatewayState> gateway, Socket refused,
                      std::string_view reason)
        : socket(std::move(refused)),
          timer(gateway->executor),
          may_wait(++count_ <= waiting_refusals_max),
          gateway_(std::move(gateway)),
          reason_(reason) {}
    ~RefusedConnection() { --count_; }
    RefusedConnection(const RefusedConnection&) = delete;
    RefusedConnection& operator=(const RefusedConnection&) = delete;

    // Only the first call does something. What the socket doesn't take at once is not said.
    void answer() {
        if (!socket.is_open() || !gateway_->hub) {
            return;
        }
        boost::system::error_code ignored;  // it is closed in any case
        socket.non_blocking(true, ignored);
        const GateLimits& limits = gateway_->options.gate;
        std::string request(limits.target_bytes_max + limits.fields_bytes_max, '\0');
        request.resize(socket.read_some(net::buffer(request), ignored));
        socket.write_some(net::buffer(response_to(request)), ignored);
        socket.shutdown(Socket::shutdown_both, ignored);
        socket.close(ignored);
        timer.cancel();
    }

    Socket socket;
    Timer timer;
    const bool may_wait;

 private:
    std::string response_to(std::string_view request) const {
        ProblemExtras extras;
        extras.outcome = Outcome::not_applied;
        extras.retry_after_s = 1;
        HttpResponse response = problem(Code::overloaded, reason_, extras);
        append_standard_headers(gateway_->backend.view(), response);
        const GatewayOptions& options = gateway_->options;
        std::size_t scanned = 0;
        const HeadScan scan = scan_head(request, scanned, options.gate);
        RequestHead head;
        std::string bytes;
        if (scan.kind == HeadScan::Kind::complete &&
            !check_head(request.substr(0, scan.head_bytes), options.gate, head) &&
            is_event_source(head.request)) {
            Cors cors;
            read_cors(head.request, options.api.origins, cors);
            append_cors_headers(cors, response);
            append_retry_later(std::move(response), head.minor_version > 0, bytes);
        } else {
            append_response(response, false, bytes);
        }
        return bytes;
    }

    static inline std::atomic<int> count_{0};
    std::shared_ptr<GatewayState> gateway_;
    std::string_view reason_;
};

// `reason` has static storage.
void refuse_connection(const std::shared_ptr<GatewayState>& gateway, Socket socket,
                       std::string_view reason) {
    const auto refused = std::make_shared<RefusedConnection>(gateway, std::move(socket), reason);
    if (!refused->may_wait) {
        refused->answer();
        return;
    }
    const auto answer_it = [refused](const boost::system::error_code& /*or_cancelled*/) {
        refused->answer();
    };
    refused->timer.expires_after(refusal_wait);
    refused->timer.async_wait(answer_it);
    refused->socket.async_wait(Socket::wait_read, answer_it);
}

bool prepare(Socket& socket) {
    boost::system::error_code error;
    socket.set_option(net::ip::tcp::no_delay(true), error);
    if (!error) {
        socket.non_blocking(true, error);
    }
    return !error;
}

}  // namespace

struct Gateway::Listener {
    explicit Listener(const Executor& executor) : acceptor(executor), pause(executor) {}

    void stop() {
        boost::system::error_code ignored;  // it is closed in any case
        acceptor.close(ignored);
        pause.cancel();
    }

    Acceptor acceptor;
    Timer pause;
    std::vector<Gateway*> gateways;  // they take turns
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
    TimePoint drain_deadline = TimePoint::max();
    std::uint64_t reviewed_tokens = 0;  // TokenView::version()
    bool stopped = false;
};

void Gateway::Sweeper::sweep() {
    state->now = std::chrono::steady_clock::now();
    const bool is_over = drain_deadline <= state->now;
    const std::uint64_t tokens = state->backend.view().tokens.version();
    const bool has_new_tokens = std::exchange(reviewed_tokens, tokens) != tokens;
    // close() only begins the end of a connection: the vector stays as it is.
    for (Connection* connection : state->connections) {
        if (is_over) {
            connection->close();
        } else if (connection->deadline() <= state->now) {
            connection->expire();
        } else if (has_new_tokens) {
            connection->review_access();
        }
    }
    state->statistics->buffered_bytes.set(state->memory.bytes());
    state->hub->tick(state->now);
}

Gateway::Gateway(net::io_context& context, Backend& backend, const GatewayOptions& options)
    : state_(std::make_shared<GatewayState>(context.get_executor(), backend, options)),
      listener_(std::make_shared<Listener>(state_->executor)),
      sweeper_(std::make_shared<Sweeper>(state_)) {}

Gateway::~Gateway() {
    listener_->stop();
    sweeper_->stop();
    state_->draining = true;
    state_->on_empty = nullptr;
    for (Connection* connection : state_->connections) {
        connection->close();
    }
    state_->hub.reset();
    state_->worker.reset();
}

std::string Gateway::listen(const std::string& host, std::uint16_t port) {
    const boost::system::error_code error = raft::listen_on(host, port, listener_->acceptor);
    if (error) {
        return "can't listen on " + Address{host, port}.text() + ": " + error.message();
    }
    port_ = listener_->acceptor.local_endpoint().port();
    return {};
}

void Gateway::start(const std::vector<Gateway*>& others) {
    if (listener_->acceptor.is_open()) {
        listener_->gateways = {this};
        listener_->gateways.insert(listener_->gateways.end(), others.begin(), others.end());
        spawn(state_->executor, accept_loop(listener_), "HTTP listener");
    }
    spawn(state_->executor, sweep_loop(sweeper_), "gateway sweeper");
}

// A lack of file descriptors or memory doesn't end it.
Task Gateway::accept_loop(std::shared_ptr<Listener> listener) {
    std::size_t turn = 0;
    bool is_failing = false;
    while (listener->acceptor.is_open()) {
        Gateway* gateway = listener->gateways[turn];
        auto [error, socket] =
            co_await listener->acceptor.async_accept(gateway->executor(), as_value);
        if (!listener->acceptor.is_open()) {
            co_return;
        }
        if (!error) {
            is_failing = false;
            gateway->adopt(std::move(socket));
            turn = (turn + 1) % listener->gateways.size();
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

void Gateway::adopt(Socket socket) {
    net::dispatch(state_->executor, [state = state_, socket = std::move(socket)]() mutable {
        take(state, std::move(socket));
    });
}

void Gateway::take(const std::shared_ptr<GatewayState>& state, Socket socket) {
    if (state->draining) {
        return;  // closed by its destructor
    }
    const std::string_view refusal = refusal_of(state->options, socket);
    if (refusal.empty()) {
        state->statistics->connections_accepted.add();
        if (!prepare(socket)) {
            return;  // the client has disconnected
        }
        if (state->options.tls) {
            TlsHandshake::start(state, std::move(socket));
        } else {
            HttpSession::start(state, ClientSocket(std::move(socket)));
        }
        return;
    }
    state->statistics->connections_refused.add();
    state->statistics->count_problem(Code::overloaded);
    if (!state->options.tls) {  // otherwise an answer would need a handshake
        refuse_connection(state, std::move(socket), refusal);
    }
}

void Gateway::drain(std::function<void()> done) {
    listener_->stop();
    state_->draining = true;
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
    for (Connection* connection : state_->connections) {
        connection->drain();
    }
}

Task Gateway::sweep_loop(std::shared_ptr<Sweeper> sweeper) {
    const std::chrono::milliseconds interval(sweeper->state->options.sweep_interval_ms);
    TimePoint sweep_at{};
    while (!sweeper->stopped) {
        const TimePoint now = std::chrono::steady_clock::now();
        StreamHub& hub = *sweeper->state->hub;
        if (now >= sweep_at) {
            sweep_at = now + interval;
            sweeper->sweep();
        } else {
            hub.beat(now);
        }
        sweeper->timer.expires_at(std::min(sweep_at, now + hub.beat_interval()));
        co_await sweeper->timer.async_wait(as_value);
    }
}

}  // namespace cairn::server
