#include "tests/support/local_connection.h"

#include <array>
#include <cerrno>
#include <chrono>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <sys/socket.h>
#include <unistd.h>

#include "server/gateway/http_session.h"

namespace cairn::server {

std::string ReceivedResponse::header(std::string_view name) const {
    const std::string start = "\r\n" + std::string(name) + ": ";
    std::string values;
    for (std::size_t at = head.find(start); at != std::string::npos; at = head.find(start, at)) {
        at += start.size();
        values.append(values.empty() ? "" : ",").append(head, at, head.find("\r\n", at) - at);
    }
    return values;
}

struct LocalConnection::Server {
    net::io_context context{1};
    Socket socket{context.get_executor()};
    std::shared_ptr<GatewayState> gateway;
};

LocalConnection::LocalConnection(MachineNode& node, const ServiceOptions& service,
                                 const GatewayOptions& gateway)
    : node_(node), server_(std::make_unique<Server>()) {
    std::array<int, 2> ends{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        throw std::system_error(errno, std::generic_category(), "socketpair");
    }
    socket_ = ends[0];
    server_->socket.assign(net::ip::tcp::v4(), ends[1]);
    server_->socket.non_blocking(true);
    server_->gateway = std::make_shared<GatewayState>(
        Service::start(server_->context.get_executor(), node, service), gateway);
}

LocalConnection::~LocalConnection() {
    disconnect();
    server_->gateway->service->stop();
    run();
}

const std::shared_ptr<GatewayState>& LocalConnection::gateway() const {
    return server_->gateway;
}

void LocalConnection::start_http() {
    HttpSession::start(server_->gateway, take_server_socket());
}

ClientSocket LocalConnection::take_server_socket() {
    ClientSocket socket(std::move(server_->socket), {net::ip::address_v4::loopback(), 1});
    const std::uint64_t address = address_key(socket.remote().address());
    const SharedAccount account = server_->gateway->service->pool().account_of(address);
    if (socket.slot().take(account, ConnectionSlot::Owner::address, address, false)) {
        throw std::runtime_error("the pool has no room for a connection");
    }
    return socket;
}

void LocalConnection::run() {
    for (bool is_busy = true; is_busy;) {
        is_busy = server_->context.poll() > 0;
        is_busy = node_.deliver() || is_busy;
        while (!is_ended_) {
            static thread_local std::array<char, 64 * 1024> buffer;
            const ssize_t bytes = ::recv(socket_, buffer.data(), buffer.size(), 0);
            if (bytes <= 0) {
                is_ended_ = bytes == 0 || errno != EAGAIN;
                break;
            }
            received.append(buffer.data(), static_cast<std::size_t>(bytes));
            is_busy = true;
        }
    }
}

bool LocalConnection::run_until(const std::function<bool()>& is_done) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
    for (run(); !is_done(); run()) {
        if (is_ended_) {
            return false;
        }
        // The worker's thread has something to finish.
        if (server_->context.run_one_until(deadline) == 0) {
            throw std::runtime_error("the gateway doesn't go on");
        }
    }
    return true;
}

void LocalConnection::send(std::string_view bytes) {
    while (!bytes.empty()) {
        ssize_t sent = 0;
        const bool is_open = run_until([&] {
            sent = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
            return sent >= 0 || errno != EAGAIN;
        });
        bytes.remove_prefix(is_open && sent > 0 ? static_cast<std::size_t>(sent) : bytes.size());
    }
    run();
}

std::optional<ReceivedResponse> LocalConnection::take_response(bool is_for_head) {
    ReceivedResponse response;
    while (response.status == 0 || response.status == 100) {
        if (!run_until([this] { return received.find("\r\n\r\n") != std::string::npos; })) {
            return std::nullopt;
        }
        response.head = received.substr(0, received.find("\r\n\r\n") + 2);
        received.erase(0, response.head.size() + 2);
        response.status = std::stoi(response.head.substr(sizeof "HTTP/1.1", 3));
    }
    const std::string length = response.header("Content-Length");
    response.is_stream = length.empty() && response.status != 204 && response.status != 304;
    const std::size_t body_bytes = is_for_head || length.empty() ? 0 : std::stoul(length);
    if (!run_until([&] { return received.size() >= body_bytes; })) {
        return std::nullopt;
    }
    response.body = received.substr(0, body_bytes);
    received.erase(0, body_bytes);
    return response;
}

bool LocalConnection::disconnect() {
    if (socket_ >= 0) {
        ::close(std::exchange(socket_, -1));
    }
    is_ended_ = true;
    run();
    return server_->gateway->connections.empty();
}

}  // namespace cairn::server
