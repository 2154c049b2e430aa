#include "raft/peers/peer_socket.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstring>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/write.hpp>
#include <netinet/tcp.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;
using net::ip::tcp;

namespace {

// Decrypted in one turn, so that other connections get theirs.
constexpr std::size_t tls_bytes_per_read = 1U << 20;

// Small messages can't overtake what is already in the kernel's buffers, which may grow to many
// megabytes. This allows 7.5 MB/s with a round trip of 20 ms, and an election timeout of 300 ms.
int buffer_bytes(int round_trip_ms) {
    return std::max(round_trip_ms * 512, 64 << 10);
}

}  // namespace

void tune_peer_socket(boost::asio::ip::tcp::socket& socket, int round_trip_ms) {
    struct Option {
        int level;
        int name;
        int value;
    };
    const auto options =
        std::to_array<Option>({{SOL_SOCKET, SO_KEEPALIVE, 1},
                               {IPPROTO_TCP, TCP_NODELAY, 1},
                               {SOL_SOCKET, SO_SNDBUF, buffer_bytes(round_trip_ms)},
                               {SOL_SOCKET, SO_RCVBUF, buffer_bytes(round_trip_ms)},
                               {IPPROTO_TCP, TCP_KEEPIDLE, 1},   // seconds
                               {IPPROTO_TCP, TCP_KEEPINTVL, 1},  // seconds
                               {IPPROTO_TCP, TCP_KEEPCNT, 3},
                               // ms; a lost packet is repeated after 200 ms at the earliest.
                               {IPPROTO_TCP, TCP_USER_TIMEOUT, std::max(3 * round_trip_ms, 600)}});
    for (const auto& [level, name, value] : options) {
        if (::setsockopt(socket.native_handle(), level, name, &value, sizeof(value)) != 0) {
            spdlog::debug("can't set option {} of a peer connection: {}", name,
                          std::strerror(errno));
        }
    }
    // OpenSSL reads and writes the descriptor itself, and would block the Raft thread. Only older
    // versions of Asio make a socket non-blocking when they wait for it.
    error_code error;
    socket.native_non_blocking(true, error);
    if (error) {
        spdlog::warn("can't make a peer connection non-blocking: {}; closing it", error.message());
        socket.close(error);
    }
}

std::string address_text(const std::string& host, std::uint16_t port) {
    const bool is_ipv6 = host.contains(':');
    return (is_ipv6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

std::optional<PeerAddress> parse_peer_address(NodeId id, std::string_view text) {
    const std::size_t colon = text.rfind(':');
    if (colon == std::string_view::npos) {
        return std::nullopt;
    }
    std::string_view host = text.substr(0, colon);
    const std::string_view port = text.substr(colon + 1);
    const bool bracketed = host.size() > 2 && host.starts_with('[') && host.ends_with(']');
    if (bracketed) {
        host = host.substr(1, host.size() - 2);
    }
    PeerAddress address{id, std::string(host), 0};
    const std::from_chars_result read =
        std::from_chars(port.data(), port.data() + port.size(), address.port);
    // Accepts only one spelling, because addresses are compared as text.
    if (host.empty() || host.find_first_of("[]") != std::string_view::npos || address.port == 0 ||
        read.ec != std::errc() || address_text(address.host, address.port) != text) {
        return std::nullopt;
    }
    return address;
}

net::awaitable<bool> wait_for_tls(tcp::socket& socket, TlsSession& tls) {
    const auto what =
        tls.wants_write() ? net::socket_base::wait_write : net::socket_base::wait_read;
    const auto [error] = co_await socket.async_wait(what, as_value);
    co_return !error && socket.is_open();
}

net::awaitable<std::size_t> read_peer(tcp::socket& socket, TlsSession* tls, std::span<char> into,
                                      error_code& error) {
    if (tls == nullptr) {
        const net::mutable_buffer buffer(into.data(), into.size());
        const auto [read_error, bytes] = co_await socket.async_read_some(buffer, as_value);
        error = read_error;
        co_return bytes;
    }
    if (tls->has_pending()) {  // which the socket doesn't announce
        co_await net::post(socket.get_executor(), net::deferred);
    } else {
        co_await wait_for_tls(socket, *tls);
    }
    while (socket.is_open()) {
        const std::size_t bytes =
            tls->read(into.first(std::min(into.size(), tls_bytes_per_read)), error);
        if (error != net::error::would_block) {
            co_return bytes;
        }
        co_await wait_for_tls(socket, *tls);
    }
    error = net::error::operation_aborted;
    co_return 0;
}

net::awaitable<void> write_peer(tcp::socket& socket, TlsSession* tls, std::string_view bytes,
                                error_code& error) {
    if (tls == nullptr) {
        const net::const_buffer buffer(bytes.data(), bytes.size());
        const auto [write_error, written] = co_await net::async_write(socket, buffer, as_value);
        error = write_error;
        co_return;
    }
    while (socket.is_open()) {
        const iovec buffer{const_cast<char*>(bytes.data()), bytes.size()};  // only read
        bytes.remove_prefix(tls->write({&buffer, 1}, error));
        if (bytes.empty() || (error && error != net::error::would_block)) {
            co_return;
        }
        co_await wait_for_tls(socket, *tls);
    }
    error = net::error::operation_aborted;
}

void TaskEnd::operator()(const std::exception_ptr& exception) const {
    if (exception == nullptr) {
        return;
    }
    try {
        std::rethrow_exception(exception);
    } catch (const std::exception& e) {
        spdlog::critical("internal error in {}: {}; stopping this node", task, e.what());
        throw;
    }
}

}  // namespace cairn::raft
