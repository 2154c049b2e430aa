#include "server/program/standby.h"

#include <array>
#include <deque>
#include <future>
#include <map>
#include <mutex>
#include <thread>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include "raft/peers/dialer.h"
#include "raft/peers/listening.h"
#include "raft/peers/peer_socket.h"
#include "server/program/standby_http.h"

namespace cairn::server {

namespace net = boost::asio;

namespace {

constexpr std::chrono::seconds standby_timeout{2};
constexpr std::size_t standby_connections_max = 128;

// A connection for one request and its response.
struct StandbyLink {
    using Pointer = std::shared_ptr<StandbyLink>;

    explicit StandbyLink(net::ip::tcp::socket connected)
        : socket(std::move(connected)), timer(socket.get_executor(), standby_timeout) {}

    static Pointer open(net::ip::tcp::socket connected) {
        auto link = std::make_shared<StandbyLink>(std::move(connected));
        link->socket.non_blocking(true, link->error);
        link->timer.async_wait(
            [weak = std::weak_ptr(link)](const boost::system::error_code&) { close(weak); });
        return link;
    }

    static void close(const std::weak_ptr<StandbyLink>& weak) {
        if (const Pointer link = weak.lock()) {
            // Unlike close(), this keeps the descriptor that the TLS session uses.
            ::shutdown(link->socket.native_handle(), SHUT_RDWR);
        }
    }

    // `host` is empty for the server's side.
    net::awaitable<bool> secure(std::shared_ptr<raft::TlsIdentity> identity, std::string host) {
        using Tls = raft::TlsSession;
        if (!identity) {
            co_return true;
        }
        tls = std::make_unique<Tls>(identity->get(), socket.native_handle(),
                                    host.empty() ? Tls::Side::server : Tls::Side::client, host);
        Tls::Status status = tls->handshake();
        while (status == Tls::Status::wants_read || status == Tls::Status::wants_write) {
            const bool is_ready = co_await raft::wait_for_tls(socket, *tls);
            status = is_ready ? tls->handshake() : Tls::Status::failed;
        }
        co_return status == Tls::Status::done;
    }

    // Returns the body, unless the handshake is invalid or the connection ends first.
    net::awaitable<std::optional<std::string>> read_handshake(raft::HandshakeKind kind) {
        raft::HandshakeBuffer buffer(kind);
        auto status = raft::HandshakeStatus::incomplete;
        while (status == raft::HandshakeStatus::incomplete && !error) {
            status =
                buffer.commit(co_await raft::read_peer(socket, tls.get(), buffer.space(), error));
        }
        if (status != raft::HandshakeStatus::complete) {
            co_return std::nullopt;
        }
        co_return std::string(buffer.body());
    }

    net::awaitable<void> write(std::string bytes) {
        co_await raft::write_peer(socket, tls.get(), bytes, error);
    }

    net::ip::tcp::socket socket;
    net::steady_timer timer;
    std::unique_ptr<raft::TlsSession> tls;
    boost::system::error_code error;
};

}  // namespace

struct Standby::Server {
    net::awaitable<void> accept_all(net::ip::tcp::acceptor* acceptor) {
        std::deque<std::weak_ptr<StandbyLink>> links;
        while (true) {
            auto [error, socket] = co_await acceptor->async_accept(raft::as_value);
            if (error) {  // mostly for lack of descriptors, which the timeout frees
                net::steady_timer pause(context, standby_timeout);
                co_await pause.async_wait(raft::as_value);
                continue;
            }
            if (links.size() == standby_connections_max) {
                StandbyLink::close(links.front());
                links.pop_front();
            }
            const StandbyLink::Pointer link = StandbyLink::open(std::move(socket));
            links.push_back(link);
            net::co_spawn(context, acceptor == &clients ? serve_client(link) : serve_peer(link),
                          raft::TaskEnd{"a connection in standby", nullptr});
        }
    }

    net::awaitable<void> serve_client(StandbyLink::Pointer link) {
        if (!co_await link->secure(options.clients, "")) {
            co_return;
        }
        std::array<char, 4096> bytes{};
        std::string request;
        std::optional<std::string> response;
        while (!response) {
            request.append(bytes.data(), co_await raft::read_peer(link->socket, link->tls.get(),
                                                                  bytes, link->error));
            if (link->error) {
                co_return;
            }
            response = respond(request);
        }
        co_await link->write(std::move(*response));
        // Closing with unread bytes would discard the response.
        while (!link->error) {
            co_await raft::read_peer(link->socket, link->tls.get(), bytes, link->error);
        }
    }

    net::awaitable<void> serve_peer(StandbyLink::Pointer link) {
        co_await link->socket.async_wait(net::socket_base::wait_read, raft::as_value);
        char first = 0;
        const bool is_plain = options.accepts_plaintext &&
                              ::recv(link->socket.native_handle(), &first, 1, MSG_PEEK) == 1 &&
                              first != raft::tls_first_byte;
        const auto identity = is_plain ? nullptr : options.members;
        if (!co_await link->secure(identity, "")) {
            co_return;
        }
        const std::optional<std::string> body =
            co_await link->read_handshake(raft::HandshakeKind::hello);
        raft::Hello hello;
        if (!body || !raft::decode_hello(*body, hello)) {
            co_return;
        }
        if (const std::optional<raft::HelloReply> reply = respond(hello)) {
            co_await link->write(raft::encode_hello_reply(*reply));
        }
    }

    std::optional<std::string> respond(std::span<char> request) {
        const std::lock_guard lock(mutex);
        return standby_response(request, options, presence, admin_token_hash, inbox);
    }

    std::optional<raft::HelloReply> respond(const raft::Hello& hello) {
        const std::lock_guard lock(mutex);
        return presence.reply_to(hello, inbox);
    }

    // The lookups outlive a probe, so that the next one gets the result of a slow one.
    net::awaitable<raft::Dialed> dial(Address peer) {
        std::shared_ptr<raft::NameLookup>& host = hosts[peer.text()];
        host = host ? host : std::make_shared<raft::NameLookup>(peer.host, peer.port);
        net::steady_timer done(context, net::steady_timer::time_point::max());
        raft::Dialed result{net::ip::tcp::socket(context), {}, {}};
        raft::dial_host(context, host,
                        {.lookup_timeout = standby_timeout, .connect_timeout = standby_timeout},
                        [&](raft::Dialed dialed) {
                            result = std::move(dialed);
                            done.cancel();
                        });
        co_await done.async_wait(raft::as_value);
        co_return result;
    }

    net::awaitable<Expected<raft::HelloReply>> exchange(const PeerProbe* probe,
                                                        std::shared_ptr<raft::TlsIdentity> tls) {
        raft::Dialed dialed = co_await dial(probe->target.raft);
        if (dialed.error) {
            co_return Error::unavailable((dialed.is_lookup_error ? "name lookup: " : "") +
                                         dialed.error.message());
        }
        const StandbyLink::Pointer link = StandbyLink::open(std::move(dialed.socket));
        if (!co_await link->secure(tls, probe->target.raft.host)) {
            co_return Error::unavailable("TLS handshake: " + link->tls->failure());
        }
        co_await link->write(raft::encode_hello(probe->hello));
        const std::optional<std::string> body =
            co_await link->read_handshake(raft::HandshakeKind::hello_reply);
        if (raft::HelloReply reply; body && raft::decode_hello_reply(*body, reply)) {
            co_return reply;
        }
        // With TLS 1.3, the peer rejects a certificate only after the handshake.
        co_return Error::unavailable(link->tls && !link->tls->failure().empty()
                                         ? "TLS: " + link->tls->failure()
                                         : "no response");
    }

    net::awaitable<void> send(PeerProbe* probe) {
        Expected<raft::HelloReply> reply = co_await exchange(probe, options.members);
        if (!reply && options.members && options.accepts_plaintext) {
            reply = co_await exchange(probe, nullptr);
        }
        if (reply) {
            probe->reply = std::move(*reply);
        } else {
            probe->failure = reply.error().text;
        }
    }

    StandbyOptions options;
    net::io_context context;
    net::ip::tcp::acceptor clients{context};
    net::ip::tcp::acceptor peers{context};
    std::thread thread;
    std::map<std::string, std::shared_ptr<raft::NameLookup>> hosts;  // by address
    std::mutex mutex;                                                // guards the rest
    Presence presence;
    std::string admin_token_hash;
    Inbox inbox;
};

Standby::Standby(const StandbyOptions& options) : server_(std::make_unique<Server>()) {
    server_->options = options;
}

Standby::~Standby() {
    server_->context.stop();
    if (server_->thread.joinable()) {
        server_->thread.join();
    }
}

Expected<> Standby::start() {
    for (const auto& [address, acceptor] : {std::pair(server_->options.http, &server_->clients),
                                            std::pair(server_->options.raft, &server_->peers)}) {
        if (const auto error = raft::listen_on(address.host, address.port, *acceptor)) {
            return Error::unavailable("can't listen on " + address.text() + ": " + error.message());
        }
        net::co_spawn(server_->context, server_->accept_all(acceptor),
                      raft::TaskEnd{"accepting connections in standby", nullptr});
    }
    server_->thread = std::thread([this] { server_->context.run(); });
    return {};
}

void Standby::show(Presence presence, std::string admin_token_hash) {
    const std::lock_guard lock(server_->mutex);
    const Presence& shown = server_->presence;
    if (!presence.is_starting && (shown.is_starting || presence.status != shown.status)) {
        spdlog::warn("{} {}", standby_status_prefix, presence.status);
    }
    server_->presence = std::move(presence);
    server_->admin_token_hash = std::move(admin_token_hash);
}

Inbox Standby::take_inbox() {
    const std::lock_guard lock(server_->mutex);
    return std::exchange(server_->inbox, {});
}

std::vector<PeerProbe> Standby::send(std::vector<PeerProbe> probes) {
    std::vector<std::future<void>> ends;
    ends.reserve(probes.size());
    for (PeerProbe& probe : probes) {
        ends.push_back(net::co_spawn(server_->context, server_->send(&probe), net::use_future));
    }
    for (std::future<void>& end : ends) {
        end.get();
    }
    return probes;
}

}  // namespace cairn::server
