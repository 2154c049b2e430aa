#include "server/program/standby.h"

#include <array>
#include <atomic>
#include <deque>
#include <future>
#include <mutex>
#include <thread>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <nlohmann/json.hpp>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include "raft/peers/dialer.h"
#include "raft/peers/listening.h"
#include "raft/peers/peer_socket.h"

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

    // Returns the body, or an empty string.
    net::awaitable<std::string> read_handshake(raft::HandshakeKind kind) {
        raft::HandshakeBuffer buffer(kind);
        auto status = raft::HandshakeStatus::incomplete;
        while (status == raft::HandshakeStatus::incomplete && !error) {
            status =
                buffer.commit(co_await raft::read_peer(socket, tls.get(), buffer.space(), error));
        }
        co_return status == raft::HandshakeStatus::complete ? std::string(buffer.body()) : "";
    }

    net::awaitable<void> write(std::string bytes) {
        co_await raft::write_peer(socket, tls.get(), bytes, error);
    }

    net::ip::tcp::socket socket;
    net::steady_timer timer;
    std::unique_ptr<raft::TlsSession> tls;
    boost::system::error_code error;
};

std::string standby_response(std::string_view request, raft::NodeId node,
                             const std::string& status) {
    const std::string_view target = request.substr(request.find(' ') + 1);
    const bool is_live = target.starts_with("/livez ") || target.starts_with("/livez?");
    const nlohmann::json problem{{"type", "about:blank"},
                                 {"title", "Service Unavailable"},
                                 {"status", 503},
                                 {"code", "UNAVAILABLE"},
                                 {"reason", "not_ready"},
                                 {"outcome", "not_applied"},
                                 {"detail", fmt::format("{} {}", standby_status_prefix, status)}};
    const std::string body =
        is_live ? R"({"status":"ok"})"
                : problem.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
    return fmt::format(
        "HTTP/1.1 {}\r\nContent-Type: application/{}\r\nContent-Length: {}\r\n"
        "Cairn-Index: 0\r\nCairn-Node: {}\r\nCairn-Leader: 0\r\nConnection: close\r\n\r\n{}",
        is_live ? "200 OK" : "503 Service Unavailable\r\nRetry-After: 1",
        is_live ? "json" : "problem+json", body.size(), node,
        request.starts_with("HEAD ") ? "" : body);
}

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
        while (!link->error && request.size() < bytes.size() &&
               request.find('\n') == std::string::npos) {
            request.append(bytes.data(), co_await raft::read_peer(link->socket, link->tls.get(),
                                                                  bytes, link->error));
        }
        co_await link->write(standby_response(request, options.node_id, current_status()));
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
        raft::Hello hello;
        if (!co_await link->secure(is_plain ? nullptr : options.members, "") ||
            !raft::decode_hello(co_await link->read_handshake(raft::HandshakeKind::hello), hello)) {
            co_return;
        }
        if (hello.is_probe) {
            raft::HelloReply reply{raft::HandshakeReason::wrong_node, {}, {}};
            reply.empty_node =
                hello.cluster_id != 0 && hello.cluster_id == offered_id ? options.node_id : 0;
            co_await link->write(raft::encode_hello_reply(reply));
        } else if (hello.to == options.node_id && hello.founding_id != 0) {
            const std::lock_guard lock(mutex);
            caller = hello;
        }
    }

    // Returns why there is no reply, or an empty string.
    static net::awaitable<std::string> exchange(net::ip::tcp::socket socket,
                                                std::shared_ptr<raft::TlsIdentity> tls,
                                                std::string host, std::string hello,
                                                raft::HelloReply* reply) {
        const StandbyLink::Pointer link = StandbyLink::open(std::move(socket));
        if (!co_await link->secure(tls, host)) {
            co_return "TLS handshake: " + link->tls->failure();
        }
        co_await link->write(hello);
        const std::string body = co_await link->read_handshake(raft::HandshakeKind::hello_reply);
        co_return raft::decode_hello_reply(body, *reply) ? "" : "no response";
    }

    std::string probe(const Address& peer, const std::shared_ptr<raft::TlsIdentity>& tls,
                      const raft::Hello& hello, raft::HelloReply& reply) {
        const auto promise = std::make_shared<std::promise<raft::Dialed>>();
        std::future<raft::Dialed> future = promise->get_future();
        net::post(context, [this, peer, promise] {
            raft::dial_host(
                context, std::make_shared<raft::NameLookup>(peer.host, peer.port),
                {.lookup_timeout = standby_timeout, .connect_timeout = standby_timeout},
                [promise](raft::Dialed dialed) { promise->set_value(std::move(dialed)); });
        });
        raft::Dialed dialed = future.get();
        if (dialed.error) {
            return dialed.error.message();
        }
        return net::co_spawn(context,
                             exchange(std::move(dialed.socket), tls, peer.host,
                                      raft::encode_hello(hello), &reply),
                             net::use_future)
            .get();
    }

    std::string current_status() {
        const std::lock_guard lock(mutex);
        return status;
    }

    StandbyOptions options;
    net::io_context context;
    net::ip::tcp::acceptor clients{context};
    net::ip::tcp::acceptor peers{context};
    std::thread thread;
    std::atomic<std::uint64_t> offered_id = 0;
    std::mutex mutex;  // guards the rest
    std::string status = "It is looking for the other nodes.";
    std::optional<raft::Hello> caller;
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

std::string Standby::start() {
    for (const auto& [address, acceptor] : {std::pair(server_->options.http, &server_->clients),
                                            std::pair(server_->options.raft, &server_->peers)}) {
        if (const auto error = raft::listen_on(address.host, address.port, *acceptor)) {
            return "can't listen on " + address.text() + ": " + error.message();
        }
        net::co_spawn(server_->context, server_->accept_all(acceptor),
                      raft::TaskEnd{"accepting connections in standby", nullptr});
    }
    server_->thread = std::thread([this] { server_->context.run(); });
    return {};
}

void Standby::set_status(const std::string& status) {
    const std::lock_guard lock(server_->mutex);
    if (std::exchange(server_->status, status) != status) {
        spdlog::warn("{} {}", standby_status_prefix, status);
    }
}

void Standby::offer_bootstrap(std::uint64_t cluster_id) {
    server_->offered_id = cluster_id;
}

std::optional<raft::Hello> Standby::last_caller() const {
    const std::lock_guard lock(server_->mutex);
    return server_->caller;
}

std::optional<raft::HelloReply> Standby::probe(const Address& peer, const raft::Hello& hello,
                                               std::string& failure) {
    const StandbyOptions& options = server_->options;
    raft::HelloReply reply;
    failure = server_->probe(peer, options.members, hello, reply);
    if (!failure.empty() && options.members && options.accepts_plaintext) {
        failure = server_->probe(peer, nullptr, hello, reply);
    }
    return failure.empty() ? std::optional(reply) : std::nullopt;
}

}  // namespace cairn::server
