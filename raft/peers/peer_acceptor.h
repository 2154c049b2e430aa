// The peers' connections to this node, which only receive.
//
// Runs on the Raft thread's io_context. Its coroutines keep it alive until they notice stop(), and
// use neither the transport nor the receiver after that. The number of connections is limited. A
// peer has at most one: a new one replaces the old one, unless two processes use one id. A
// connection that breaks the protocol is closed. TLS handshakes get a limited share of the thread's
// time.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>

#include "raft/base/log_once.h"
#include "raft/peers/copy_detector.h"
#include "raft/peers/frame_reader.h"
#include "raft/peers/handshake.h"
#include "raft/peers/tcp_transport.h"
#include "raft/peers/tls.h"

namespace cairn::raft {

class PeerAcceptor : public std::enable_shared_from_this<PeerAcceptor> {
 public:
    PeerAcceptor(boost::asio::io_context& context, const TcpTransportOptions& options,
                 TcpTransport& transport, TransportReceiver& receiver);

    // Returns an empty string, or why it could not listen.
    std::string listen();
    // Begins to accept; after listen().
    void start();
    void stop();
    // Closes the connections of peers that are no longer welcome.
    void set_members(std::span<const Member> members, std::span<const NodeId> removed,
                     const Standing& standing);
    void set_cluster_version(ClusterVersion version);

    std::uint16_t port() const { return port_; }
    // The handshake of the peer's current connection; null: there is none. Valid until the next
    // call.
    const Hello* hello_of(NodeId peer) const;
    // What the members' configuration says, or else the options; empty: nothing.
    std::string recorded_address(NodeId peer) const;
    // For these two, see Hello.
    std::uint64_t known_disk_id(NodeId peer) const;
    std::uint64_t expected_disk_id(NodeId peer) const {
        return standing_.leads ? known_disk_id(peer) : 0;
    }
    // Where to reach a member: one that is connected knows best.
    std::string address_of(const Member& member) const;

 private:
    struct Connection;
    using ConnectionPointer = std::shared_ptr<Connection>;

    boost::asio::awaitable<void> accept_all();
    boost::asio::awaitable<void> serve(ConnectionPointer connection);
    boost::asio::awaitable<bool> secure(ConnectionPointer connection);
    boost::asio::awaitable<bool> shake_hands(ConnectionPointer connection);
    boost::asio::awaitable<bool> receive_hello(ConnectionPointer connection);
    boost::asio::awaitable<void> receive_frames(ConnectionPointer connection);

    void take(boost::asio::ip::tcp::socket socket);
    bool make_room();
    TlsSession::Status go_on_with_tls(Connection& connection);
    void refuse_plaintext(Connection& connection);
    void note_unfinished(const Connection& connection);
    HelloReply judge(const Connection& connection) const;
    void note_other_data(const Hello& hello, HandshakeReason reason);
    std::string copy_fault(const Hello& hello);
    HelloReply reply_to_probe(const Connection& connection);
    void adopt(const ConnectionPointer& connection);
    void remove(const ConnectionPointer& connection);
    void remove_connection_of(NodeId peer);
    ConnectionPointer connection_of(NodeId peer) const;  // the accepted one, or null
    HandshakeExpectation expectation() const;
    bool take_bytes(Connection& connection, std::size_t bytes_read);
    bool deliver(Connection& connection);
    FrameFault deliver_frame(const Frame& frame, NodeId peer);
    void refuse(const Connection& connection, std::string_view reason);
    void close_unwelcome();

    const TcpTransportOptions options_;
    // Empty until set_members(): the addresses in the options say nothing about data directories.
    std::vector<Member> members_;
    std::vector<NodeId> removed_;
    Standing standing_;
    std::optional<std::uint64_t> claiming_founding_id_;  // see TransportReceiver::on_claimed()
    ClusterVersion cluster_version_ = 1;
    TcpTransport& transport_;
    TransportReceiver& receiver_;

    boost::asio::ip::tcp::acceptor acceptor_;
    boost::asio::steady_timer accept_timer_;
    std::uint16_t port_ = 0;
    bool stopped_ = false;
    std::vector<ConnectionPointer> connections_;  // the oldest first
    // When the time spent on TLS handshakes has become a small enough share.
    std::chrono::steady_clock::time_point tls_paid_at_{};
    LogOnce log_once_;
    CopyDetector copies_;
};

}  // namespace cairn::raft
