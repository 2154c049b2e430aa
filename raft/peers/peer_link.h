// The connection to one peer, which only sends. Connects, and reconnects when it breaks.
//
// Runs on the Raft thread's io_context. Its coroutines keep it alive until they notice stop(), and
// don't use the transport after that. While there is no connection, everything sent is dropped, and
// so is what was queued when it broke: the frames of one connection arrive in order and complete,
// or not at all. flush() writes as much as the socket takes without waiting.
#pragma once

#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>

#include "raft/base/log_once.h"
#include "raft/core/random.h"
#include "raft/peers/codec.h"
#include "raft/peers/dialer.h"
#include "raft/peers/handshake.h"
#include "raft/peers/outbox.h"
#include "raft/peers/tcp_transport.h"
#include "raft/peers/tls.h"

namespace cairn::raft {

class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
    PeerLink(boost::asio::io_context& context, const TcpTransportOptions& options,
             const PeerAddress& peer, TcpTransport& transport);

    void start();
    void stop();

    void send(const Message& message);
    bool send_application(std::string_view bytes);
    bool has_room(std::size_t bytes);
    void flush();
    // The peer has just connected to this node: it can be reached now.
    void retry_now() { pause_.cancel(); }
    void set_source(const boost::asio::ip::address& address) { host_->set_fallback(address); }

    NodeId peer() const { return peer_.id; }
    std::string peer_address() const { return address_; }
    // Where it was connected last; unspecified: never.
    boost::asio::ip::address remote_ip() const { return remote_.address(); }
    bool is_up() const { return is_up_; }
    const std::string& rejection() const { return rejection_; }  // see PeerStatus
    std::uint64_t dropped_frames() const { return dropped_frames_; }
    std::uint64_t sent_bytes() const { return sent_bytes_; }
    const Outbox& outbox() const { return outbox_; }

 private:
    enum class DialOutcome { connected, failed, refused };
    enum class WriteOutcome { done, would_block, failed };

    boost::asio::awaitable<void> run();
    boost::asio::awaitable<DialOutcome> dial();
    boost::asio::awaitable<DialOutcome> dial(bool uses_tls);
    boost::asio::awaitable<bool> connect();
    boost::asio::awaitable<bool> secure();
    boost::asio::awaitable<DialOutcome> shake_hands();
    boost::asio::awaitable<void> read_until_broken();
    boost::asio::awaitable<void> drain(std::uint64_t connection);

    void take_connection(Dialed dialed);
    void count_dropped(EncodeOutcome outcome);
    void begin_connection();
    void break_connection(std::string reason);
    WriteOutcome write_now();
    std::size_t write_some(std::span<const iovec> buffers, boost::system::error_code& error);
    void tell_room();
    std::chrono::milliseconds pause_after(DialOutcome outcome);
    void log_failure(DialOutcome outcome);
    void start_timeout(int timeout_ms);
    void close_socket();
    std::string failure_text(const char* step, const boost::system::error_code& error) const;

    const TcpTransportOptions options_;
    const PeerAddress peer_;
    const std::string address_;
    TcpTransport& transport_;
    boost::asio::io_context& context_;

    boost::asio::ip::tcp::socket socket_;
    std::unique_ptr<TlsSession> tls_;  // of the latest connection; null: without TLS
    boost::asio::ip::tcp::endpoint remote_;
    const std::shared_ptr<NameLookup> host_;
    std::weak_ptr<Dialing> dialing_;
    boost::asio::steady_timer dial_wait_;
    boost::asio::steady_timer pause_;    // between two attempts
    boost::asio::steady_timer timeout_;  // closes the socket when the handshake takes too long
    bool timed_out_ = false;

    bool is_up_ = false;
    bool stopped_ = false;
    std::uint64_t connection_ = 0;  // counts connections, for coroutines that outlive theirs
    bool draining_ = false;         // drain() waits until the socket takes more
    bool refused_ = false;          // an application message, because the outbox was full
    std::chrono::steady_clock::time_point up_since_{};
    std::string failure_;
    std::string rejection_;
    std::string peer_http_address_;
    std::string peer_etcd_url_;
    FrameEncoder encoder_;
    Outbox outbox_;
    std::uint64_t dropped_frames_ = 0;
    std::uint64_t sent_bytes_ = 0;
    LogOnce log_once_;
    Random random_;
};

}  // namespace cairn::raft
