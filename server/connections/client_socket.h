// The connection of a client, with or without TLS.
//
// Used on the gateway thread. Has the functions of an Asio socket that the sessions need,
// with the same meaning. Without TLS they are those of the socket itself.
#pragma once

#include <array>
#include <cstddef>
#include <iterator>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include <boost/asio/buffer.hpp>
#include <boost/asio/compose.hpp>
#include <boost/asio/post.hpp>
#include <boost/container/small_vector.hpp>
#include <sys/uio.h>

#include "raft/peers/tls.h"
#include "server/base/coroutine.h"
#include "server/budget/connection_slot.h"

namespace cairn::server {

class SendRing;

class ActivityListener {
 public:
    virtual ~ActivityListener() = default;
    virtual void on_activity() = 0;
};

class ClientSocket {
 public:
    using executor_type = Executor;
    using error_code = boost::system::error_code;

    // `socket` is non-blocking.
    ClientSocket(Socket socket, const net::ip::tcp::endpoint& remote)
        : socket_(std::move(socket)), remote_(remote) {}

    // `tls` has finished its handshake.
    void secure(std::unique_ptr<raft::TlsSession> tls) { tls_ = std::move(tls); }
    // It goes with the socket from one session to the next.
    ConnectionSlot& slot() { return slot_; }
    const ConnectionSlot& slot() const { return slot_; }

    Executor get_executor() { return socket_.get_executor(); }
    // The socket below.
    Socket& plain() { return socket_; }
    // Also after the client has disconnected, and after a move.
    const net::ip::tcp::endpoint& remote() const { return remote_; }
    bool is_secure() const { return tls_ != nullptr; }
    // Of the client's verified certificate; empty: none.
    std::string common_name() const { return tls_ ? tls_->peer_common_name() : std::string(); }
    std::string certificate_origin() const { return tls_ ? tls_->peer_origin() : std::string(); }
    // For a connection that may be silent for ever: the kernel ends it when the client's machine
    // hasn't answered for this long.
    void keep_alive(int timeout_ms);

    // The memory of unsent and unread bytes, in the kernel and in OpenSSL. Costs a system call.
    std::size_t buffer_bytes();
    // Returns false if it has only sent a few small messages since the last buffer_bytes().
    bool may_have_filled() const { return unmeasured_bytes_ >= unmeasured_bytes_max; }
    // Whether it has sent or received anything since the last call.
    bool take_activity() { return std::exchange(is_active_, false); }
    // The listener learns when take_activity() has become true. It may be null.
    void set_listener(ActivityListener* listener) { listener_ = listener; }
    // Makes close() reset the connection, so that the kernel frees the unsent bytes at once.
    void discard_on_close();

    // What is possible now; otherwise would_block.
    std::size_t read_some(const net::mutable_buffer& into, error_code& error);
    template <class Buffers>
    std::size_t write_some(const Buffers& from, error_code& error) {
        if (!tls_) {
            // The kernel sends one buffer faster than a list, even a list of one.
            const auto first = net::buffer_sequence_begin(from);
            if (std::distance(first, net::buffer_sequence_end(from)) == 1) {
                return count_sent(socket_.write_some(net::const_buffer(*first), error));
            }
            if (std::array<char, 1024> joined; net::buffer_size(from) <= joined.size()) {
                const std::size_t bytes = net::buffer_copy(net::buffer(joined), from);
                return count_sent(
                    socket_.write_some(net::const_buffer(joined.data(), bytes), error));
            }
            return count_sent(socket_.write_some(from, error));
        }
        const Parts parts = parts_of(from);
        return count_sent(tls_->write({parts.data(), parts.size()}, error));
    }
    // Begins a write_some() that the ring's submit() carries out, with or without TLS. Unless it
    // returns false, call end_ring_write() after submit(), and use the socket for nothing else
    // until then. The arguments are as for SendRing::add().
    bool begin_ring_write(SendRing& ring, std::span<const net::const_buffer> from,
                          std::size_t& sent_bytes);
    // Returns how many bytes are written. With 0, call write_some() with at least the same bytes:
    // it handles a full socket and errors.
    std::size_t end_ring_write(std::size_t sent_bytes);
    // Counts bytes for the slot's account, and returns them. Call it only after writing to plain().
    std::size_t count_sent(std::size_t bytes);
    // Whether the client has closed the connection, after it became readable. would_block: it sent
    // something that isn't for the program.
    void peek(error_code& error);

    // With would_block before: waits until the same call can go on.
    template <class Token>
    auto async_wait(Socket::wait_type type, Token&& token) {
        return net::async_initiate<Token, void(error_code)>(
            [this, type](auto handler) {
                if (type == Socket::wait_read && has_read_ahead()) {
                    net::post(socket_.get_executor(), [handler = std::move(handler)]() mutable {
                        std::move(handler)(error_code());
                    });
                } else {
                    socket_.async_wait(wait_for(type), std::move(handler));
                }
            },
            token);
    }

    template <class Buffers, class Token>
    auto async_read_some(const Buffers& into, Token&& token) {
        return start<Reading>(into, std::forward<Token>(token));
    }
    template <class Buffers, class Token>
    auto async_write_some(const Buffers& from, Token&& token) {
        return start<Writing>(from, std::forward<Token>(token));
    }

    // Sends no more.
    void shutdown_send();
    void cancel();
    void close();

 private:
    static constexpr std::size_t unmeasured_bytes_max = 4096;

    using Parts = boost::container::small_vector<iovec, 4>;

    template <class Buffers>
    static Parts parts_of(const Buffers& buffers) {
        Parts parts;
        for (auto part = net::buffer_sequence_begin(buffers);
             part != net::buffer_sequence_end(buffers); ++part) {
            const net::const_buffer buffer(*part);
            parts.push_back({const_cast<void*>(buffer.data()), buffer.size()});  // only read
        }
        return parts;
    }

    // Returns `bytes`. They count for the slot's account at the next read or write, because they
    // may be the request that says whose connection this is.
    std::size_t count_received(std::size_t bytes);

    struct Reading {
        static constexpr auto readiness = Socket::wait_read;
        static std::size_t run(ClientSocket& socket, const auto& buffers, error_code& error) {
            return socket.read_some(*net::buffer_sequence_begin(buffers), error);
        }
        static constexpr auto count = &ClientSocket::count_received;
        static void run_plain(Socket& socket, const auto& buffers, auto handler) {
            socket.async_read_some(buffers, std::move(handler));
        }
    };
    struct Writing {
        static constexpr auto readiness = Socket::wait_write;
        static std::size_t run(ClientSocket& socket, const auto& buffers, error_code& error) {
            return socket.write_some(buffers, error);
        }
        static constexpr auto count = &ClientSocket::count_sent;
        static void run_plain(Socket& socket, const auto& buffers, auto handler) {
            socket.async_write_some(buffers, std::move(handler));
        }
    };

    // Tries and waits until something was read or written. A busy client's next request is often
    // there already, which saves the wait.
    template <class Direction, class Buffers>
    struct Operation {
        ClientSocket& socket;
        Buffers buffers;
        enum class State { trying, waiting, over } state = State::trying;
        error_code error = {};
        std::size_t bytes = 0;

        void operator()(auto& self, const error_code& failure = {}) {
            if (state != State::over) {
                error = failure;
                bytes = error ? 0 : Direction::run(socket, buffers, error);
            }
            if (error == net::error::would_block) {
                state = State::waiting;
                socket.async_wait(Direction::readiness, std::move(self));
            } else if (state == State::trying) {  // never completes within the call that began it
                state = State::over;
                net::post(socket.get_executor(), std::move(self));
            } else {
                self.complete(error, bytes);
            }
        }
    };

    template <class Direction, class Buffers, class Token>
    auto start(const Buffers& buffers, Token&& token) {
        return net::async_initiate<Token, void(error_code, std::size_t)>(
            [this](auto handler, const Buffers& all) {
                if (!tls_) {
                    auto counting = [this, handler = std::move(handler)](
                                        error_code error, std::size_t bytes) mutable {
                        std::move(handler)(error, (this->*Direction::count)(bytes));
                    };
                    Direction::run_plain(socket_, all, std::move(counting));
                } else {
                    net::async_compose<decltype(handler), void(error_code, std::size_t)>(
                        Operation<Direction, Buffers>{*this, all}, handler, socket_);
                }
            },
            token, buffers);
    }

    Socket::wait_type wait_for(Socket::wait_type type) const;
    bool has_read_ahead() const { return tls_ && !is_drained_ && tls_->has_pending(); }

    Socket socket_;
    net::ip::tcp::endpoint remote_;
    ConnectionSlot slot_;
    std::unique_ptr<raft::TlsSession> tls_;  // null also after close()
    ActivityListener* listener_ = nullptr;
    std::size_t uncounted_bytes_ = 0;  // of the last read
    std::size_t unmeasured_bytes_ = unmeasured_bytes_max;
    bool is_drained_ = false;  // the last read would have blocked
    bool is_active_ = true;
};

}  // namespace cairn::server
