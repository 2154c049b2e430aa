#include "server/connections/client_socket.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <span>
#include <string_view>

#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "server/connections/streams/send_ring.h"

namespace cairn::server {

std::size_t ClientSocket::read_some(const net::mutable_buffer& into, error_code& error) {
    if (!tls_) {
        return count_received(socket_.read_some(into, error));
    }
    const std::size_t bytes =
        tls_->read(std::span(static_cast<char*>(into.data()), into.size()), error);
    is_drained_ = error == net::error::would_block;
    return count_received(bytes);
}

bool ClientSocket::begin_ring_write(SendRing& ring, std::span<const net::const_buffer> from,
                                    std::size_t& sent_bytes) {
    if (!tls_) {
        return ring.add(socket_.native_handle(), from, sent_bytes);
    }
    // A slow client keeps its own copy of what is encrypted, so that must be small.
    if (net::buffer_size(from) > raft::TlsSession::record_bytes_max) {
        return false;
    }
    const Parts parts = parts_of(from);
    const std::string_view encrypted = tls_->encrypt({parts.data(), parts.size()});
    const net::const_buffer records(encrypted.data(), encrypted.size());
    // Without io_uring, it still pays to encrypt for all sockets before the first send.
    if (encrypted.empty() || !ring.add(socket_.native_handle(), {&records, 1}, sent_bytes)) {
        sent_bytes = 0;
    }
    return true;
}

std::size_t ClientSocket::end_ring_write(std::size_t sent_bytes) {
    const std::size_t bytes = tls_ ? tls_->count_sent(sent_bytes) : sent_bytes;
    return bytes > 0 ? count_sent(bytes) : 0;
}

std::size_t ClientSocket::count_received(std::size_t bytes) {
    if (bytes > 0) {
        count_sent(0);
        uncounted_bytes_ = bytes;
    }
    return bytes;
}

std::size_t ClientSocket::count_sent(std::size_t bytes) {
    if (!std::exchange(is_active_, true) && listener_ != nullptr) {
        listener_->on_activity();
    }
    // A read, or a write that sends nothing, can mean full buffers.
    unmeasured_bytes_ += bytes > 0 ? bytes : unmeasured_bytes_max;
    if (const SharedAccount& account = slot_.account(); account && bytes + uncounted_bytes_ > 0) {
        const Period now = current_period();
        account->activity.bytes_in.add(std::exchange(uncounted_bytes_, 0), now);
        account->activity.bytes_out.add(bytes, now);
    }
    return bytes;
}

void ClientSocket::peek(error_code& error) {
    char byte = 0;
    if (tls_) {
        tls_->peek(error);
        is_drained_ = error == net::error::would_block;
    } else {
        socket_.receive(net::buffer(&byte, 1), MSG_PEEK, error);
    }
}

// TLS can have something to send before it can read, and the reverse.
Socket::wait_type ClientSocket::wait_for(Socket::wait_type type) const {
    const bool is_blocked_reader = type == Socket::wait_read && tls_ && is_drained_;
    return is_blocked_reader && tls_->wants_write() ? Socket::wait_write : type;
}

void ClientSocket::keep_alive(int timeout_ms) {
    const auto set = [this](int level, int option, int value) {
        return ::setsockopt(socket_.native_handle(), level, option, &value, sizeof value) == 0;
    };
    if (!set(SOL_SOCKET, SO_KEEPALIVE, 1) ||
        !set(IPPROTO_TCP, TCP_KEEPIDLE, std::max(timeout_ms / 2000, 1)) ||
        !set(IPPROTO_TCP, TCP_KEEPINTVL, std::max(timeout_ms / 6000, 1)) ||
        !set(IPPROTO_TCP, TCP_USER_TIMEOUT, timeout_ms)) {
        spdlog::debug("can't set TCP keepalive for a client: errno {}", errno);
    }
}

std::size_t ClientSocket::buffer_bytes() {
    constexpr std::size_t tls_buffer_bytes = 20 * 1024;
    std::array<std::uint32_t, SK_MEMINFO_VARS> kernel{};
    socklen_t size = sizeof kernel;
    unmeasured_bytes_ = 0;
    if (::getsockopt(socket_.native_handle(), SOL_SOCKET, SO_MEMINFO, kernel.data(), &size) != 0) {
        spdlog::debug("can't get the memory of a client's socket: errno {}", errno);
    }
    const std::size_t unsent_bytes = kernel[SK_MEMINFO_WMEM_QUEUED];
    // OpenSSL keeps a buffer for each direction only while it is in the middle of a record.
    const std::size_t tls_buffers =
        tls_ ? std::size_t{tls_->has_pending() || tls_->awaits_record_body()} +
                   std::size_t{unsent_bytes > tls_buffer_bytes}
             : 0;
    return unsent_bytes + kernel[SK_MEMINFO_RMEM_ALLOC] + tls_buffers * tls_buffer_bytes;
}

void ClientSocket::discard_on_close() {
    error_code ignored;  // the kernel then frees them after its own timeout
    socket_.set_option(net::socket_base::linger(true, 0), ignored);
}

void ClientSocket::shutdown_send() {
    if (tls_) {
        tls_->shut_down();
    }
    error_code ignored;  // the connection is over in any case
    socket_.shutdown(Socket::shutdown_send, ignored);
}

void ClientSocket::cancel() {
    error_code ignored;  // nothing may be pending
    socket_.cancel(ignored);
}

// The session must not use the file descriptor any more, which can soon be another connection's.
void ClientSocket::close() {
    tls_.reset();
    error_code ignored;  // it is closed in any case
    socket_.close(ignored);
}

}  // namespace cairn::server
