#include "raft/peers/peer_acceptor.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include "raft/peers/listening.h"
#include "raft/peers/peer_socket.h"

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;
using std::chrono::steady_clock;

namespace {

// The pause after an error of accept, which mostly means that no file descriptors are left.
constexpr std::chrono::milliseconds accept_pause{100};
constexpr std::size_t large_read_bytes_min = 16U << 10;
constexpr std::size_t read_bytes_per_turn = 1U << 20;
constexpr std::size_t logged_refusals_max = 256;
// TLS handshakes of unknown hosts get a tenth of the thread's time, plus a burst allowance.
constexpr int tls_time_share = 10;
constexpr std::chrono::milliseconds tls_time_advance{500};

}  // namespace

struct PeerAcceptor::Connection {
    Connection(net::ip::tcp::socket accepted, std::uint64_t frame_bytes_max)
        : socket(std::move(accepted)), timeout(socket.get_executor()), reader(frame_bytes_max) {}

    void close() {
        is_open = false;
        timeout.cancel();
        error_code ignored;  // the socket is closed in any case
        socket.close(ignored);
    }

    net::ip::tcp::socket socket;
    std::unique_ptr<TlsSession> tls;
    net::ip::address remote_ip;
    net::steady_timer timeout;    // limits the handshake
    const char* fault = nullptr;  // why this node ended the handshake
    bool is_from_peer_host = false;
    bool is_open = true;
    bool is_accepted = false;
    steady_clock::time_point heard_at;  // when data last arrived
    Hello hello;
    HandshakeBuffer handshake{HandshakeKind::hello};
    FrameReader reader;
};

PeerAcceptor::PeerAcceptor(net::io_context& context, const TcpTransportOptions& options,
                           TcpTransport& transport, TransportReceiver& receiver)
    : options_(options),
      transport_(transport),
      receiver_(receiver),
      acceptor_(context),
      accept_timer_(context),
      log_once_(logged_refusals_max) {}

HandshakeExpectation PeerAcceptor::expectation() const {
    return {options_.cluster_id, options_.node_id, members_, removed_, cluster_version_, standing_};
}

void PeerAcceptor::set_members(std::span<const Member> members, std::span<const NodeId> removed,
                               const Standing& standing) {
    standing_ = standing;
    members_.assign(members.begin(), members.end());
    removed_.assign(removed.begin(), removed.end());
    close_unwelcome();
}

void PeerAcceptor::set_cluster_version(ClusterVersion version) {
    cluster_version_ = version;
    close_unwelcome();
}

void PeerAcceptor::close_unwelcome() {
    std::vector<ConnectionPointer> unwelcome;
    for (const ConnectionPointer& connection : connections_) {
        if (connection->is_accepted && judge(*connection).reason != HandshakeReason::accepted) {
            unwelcome.push_back(connection);
        }
    }
    for (const ConnectionPointer& connection : unwelcome) {
        remove(connection);
    }
}

std::string PeerAcceptor::listen() {
    error_code error = listen_on(options_.listen_host, options_.listen_port, acceptor_);
    if (!error) {
        port_ = acceptor_.local_endpoint(error).port();
    }
    if (error) {
        return "can't listen on " + address_text(options_.listen_host, options_.listen_port) +
               ": " + error.message();
    }
    return {};
}

void PeerAcceptor::start() {
    net::co_spawn(acceptor_.get_executor(), accept_all(),
                  TaskEnd{"accepting peer connections", shared_from_this()});
}

void PeerAcceptor::stop() {
    stopped_ = true;
    error_code ignored;  // the socket is closed in any case
    acceptor_.close(ignored);
    accept_timer_.cancel();
    for (const ConnectionPointer& connection : connections_) {
        connection->close();
    }
    connections_.clear();
}

PeerAcceptor::ConnectionPointer PeerAcceptor::connection_of(NodeId peer) const {
    const auto found = std::ranges::find_if(connections_, [peer](const ConnectionPointer& each) {
        return each->is_accepted && each->hello.from == peer;
    });
    return found == connections_.end() ? nullptr : *found;
}

const Hello* PeerAcceptor::hello_of(NodeId peer) const {
    const ConnectionPointer connection = connection_of(peer);
    return connection ? &connection->hello : nullptr;
}

std::string PeerAcceptor::recorded_address(NodeId peer) const {
    if (const auto member = std::ranges::find(members_, peer, &Member::id);
        member != members_.end()) {
        return member->address;
    }
    const auto known = std::ranges::find(options_.peers, peer, &PeerAddress::id);
    return members_.empty() && known != options_.peers.end()
               ? address_text(known->host, known->port)
               : std::string();
}

std::uint64_t PeerAcceptor::known_disk_id(NodeId peer) const {
    const auto member = std::ranges::find(members_, peer, &Member::id);
    return member != members_.end() ? member->disk_id : 0;
}

std::string PeerAcceptor::address_of(const Member& member) const {
    const ConnectionPointer found = connection_of(member.id);
    if (!found || !parse_peer_address(member.id, found->hello.raft_address)) {
        return member.address;
    }
    // If the peer connected before it was a member, its certificate wasn't checked
    // against this address.
    const std::optional<PeerAddress> recorded = parse_peer_address(member.id, member.address);
    const bool is_trusted =
        found->tls == nullptr || (recorded && found->tls->peer_covers(recorded->host));
    return is_trusted ? found->hello.raft_address : member.address;
}

net::awaitable<void> PeerAcceptor::accept_all() {
    while (!stopped_) {
        auto [error, socket] = co_await acceptor_.async_accept(as_value);
        if (stopped_) {
            co_return;
        }
        if (!error) {
            take(std::move(socket));
            continue;
        }
        if (log_once_.admits("accept " + error.message(), steady_clock::now())) {
            spdlog::warn("can't accept a connection from a peer: {}; retrying", error.message());
        }
        accept_timer_.expires_after(accept_pause);
        co_await accept_timer_.async_wait(as_value);
    }
}

void PeerAcceptor::take(net::ip::tcp::socket socket) {
    auto connection = std::make_shared<Connection>(std::move(socket), options_.frame_bytes_max);
    error_code error;
    const auto remote = connection->socket.remote_endpoint(error);
    if (error) {  // the peer has already disconnected
        return;
    }
    const net::ip::address remote_ip = unmapped(remote.address());
    connection->remote_ip = remote_ip;
    connection->is_from_peer_host = transport_.has_peer_at(remote_ip);
    if (!make_room()) {
        refuse(*connection, "too many peer connections");
        return;
    }
    tune_peer_socket(connection->socket, options_.round_trip_ms);
    connection->timeout.expires_after(std::chrono::milliseconds(options_.handshake_timeout_ms));
    connection->timeout.async_wait([connection](const error_code& cancelled) {
        if (!cancelled && !connection->is_accepted && connection->is_open) {
            connection->fault = "handshake timed out";
            connection->close();  // serve() removes it
        }
    });
    connections_.push_back(connection);
    net::co_spawn(acceptor_.get_executor(), serve(std::move(connection)),
                  TaskEnd{"the connection from a peer", shared_from_this()});
}

bool PeerAcceptor::make_room() {
    if (static_cast<int>(connections_.size()) < options_.incoming_connections_max) {
        return true;
    }
    auto oldest = std::ranges::find_if(connections_, [](const ConnectionPointer& connection) {
        return !connection->is_accepted && !connection->is_from_peer_host;
    });
    if (oldest == connections_.end()) {
        oldest = std::ranges::find(connections_, false, &Connection::is_accepted);
    }
    if (oldest == connections_.end()) {
        return false;
    }
    (*oldest)->fault = "too many unfinished handshakes";
    remove(ConnectionPointer(*oldest));  // copied, because remove() erases the original
    return true;
}

net::awaitable<void> PeerAcceptor::serve(ConnectionPointer connection) {
    const bool welcome = co_await shake_hands(connection);
    if (welcome && !stopped_) {
        adopt(connection);
        co_await receive_frames(connection);
    }
    if (!stopped_) {
        remove(connection);
    }
}

// Detects whether the peer uses TLS, and if so completes that handshake. No TLS session is
// allocated until the peer sends data.
net::awaitable<bool> PeerAcceptor::secure(ConnectionPointer connection) {
    const auto [error] =
        co_await connection->socket.async_wait(net::socket_base::wait_read, as_value);
    if (stopped_) {
        co_return false;
    }
    char first_byte = 0;
    if (error || !connection->is_open ||
        ::recv(connection->socket.native_handle(), &first_byte, 1, MSG_PEEK) != 1) {
        note_unfinished(*connection);
        co_return false;
    }
    if (first_byte != tls_first_byte) {
        if (!options_.accepts_plaintext) {
            refuse_plaintext(*connection);
        }
        co_return options_.accepts_plaintext;
    }
    if (!connection->is_from_peer_host && tls_paid_at_ > steady_clock::now() + tls_time_advance) {
        refuse(*connection, "too many TLS handshakes");
        co_return false;
    }
    connection->tls = std::make_unique<TlsSession>(
        options_.tls->get(), connection->socket.native_handle(), TlsSession::Side::server);
    TlsSession::Status status = go_on_with_tls(*connection);
    while (status == TlsSession::Status::wants_read || status == TlsSession::Status::wants_write) {
        const bool is_ready = co_await wait_for_tls(connection->socket, *connection->tls);
        if (stopped_) {
            co_return false;
        }
        if (!is_ready) {
            note_unfinished(*connection);
            co_return false;
        }
        status = go_on_with_tls(*connection);
    }
    if (status == TlsSession::Status::failed) {
        refuse(*connection, "TLS handshake: " + connection->tls->failure());
    }
    co_return status == TlsSession::Status::done;
}

TlsSession::Status PeerAcceptor::go_on_with_tls(Connection& connection) {
    const steady_clock::time_point begin = steady_clock::now();
    const TlsSession::Status status = connection.tls->handshake();
    tls_paid_at_ = std::max(tls_paid_at_, begin) + tls_time_share * (steady_clock::now() - begin);
    return status;
}

// Sends the reason for the refusal only to a Cairn node, and doesn't wait for its delivery.
void PeerAcceptor::refuse_plaintext(Connection& connection) {
    refuse(connection,
           "it doesn't use TLS; if it is a member, start it with --peer-cert, --peer-key and "
           "--peer-ca");
    const int socket = connection.socket.native_handle();
    const std::span<char> space = connection.handshake.space();
    const ssize_t bytes = ::recv(socket, space.data(), space.size(), MSG_DONTWAIT);
    if (bytes <= 0 || connection.handshake.commit(static_cast<std::size_t>(bytes)) !=
                          HandshakeStatus::incomplete) {
        return;
    }
    HelloReply reply;
    reply.reason = HandshakeReason::certificate;
    reply.text = "this cluster requires TLS; use --peer-cert, --peer-key and --peer-ca";
    const std::string text = encode_hello_reply(reply);
    std::array<char, handshake_bytes_max> rest;  // unread input would discard the reply on close
    (void)::recv(socket, rest.data(), rest.size(), MSG_DONTWAIT);
    (void)::send(socket, text.data(), text.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

// Logs why a handshake ended early. A mere port check isn't worth a log line.
void PeerAcceptor::note_unfinished(const Connection& connection) {
    if (connection.fault != nullptr) {
        refuse(connection, connection.fault);
    } else if (!connection.handshake.empty() || connection.tls != nullptr) {
        refuse(connection, "disconnected during the handshake");
    }
}

HelloReply PeerAcceptor::judge(const Connection& connection) const {
    const Hello& hello = connection.hello;
    const HandshakeExpectation expected = expectation();
    const HandshakeReason reason = validate_hello(hello, expected);
    const bool is_for_us =
        reason != HandshakeReason::wrong_cluster && reason != HandshakeReason::wrong_node;
    if (connection.tls != nullptr && is_for_us) {
        std::string fault =
            transport_.certificate_fault(*connection.tls, hello.from, hello.raft_address);
        if (!fault.empty()) {
            return {HandshakeReason::certificate, std::move(fault), {}};
        }
    }
    return reply_to_hello(hello, expected, receiver_.continues(hello.disk.committed));
}

void PeerAcceptor::note_other_data(const Hello& hello, HandshakeReason reason) {
    if (means_other_data(reason)) {
        transport_.on_peer_with_other_data(hello.from);
    }
    // An empty node that names no other member creates a cluster without asking anybody, so the
    // word of any former member is enough.
    if (options_.is_founded_empty && members_.size() == 1 && hello.to == options_.node_id &&
        may_be_former_member(hello, reason, options_.disk_id)) {
        receiver_.on_claimed(hello.from, ClaimDuration::until_restart);
    } else if (reason == HandshakeReason::other_founding) {
        // One forgotten node must not stop a cluster of several members, or a restored one. So the
        // first call must come from a leader, which shows that its cluster still works.
        if (hello.expected_disk_id != 0 && hello.expected_disk_id != options_.disk_id) {
            claiming_founding_id_ = hello.founding_id;
        }
        if (claiming_founding_id_ == hello.founding_id) {
            receiver_.on_claimed(hello.from, ClaimDuration::while_repeated);
        }
    }
}

std::string PeerAcceptor::copy_fault(const Hello& hello) {
    const bool remembers =
        options_.may_rejoin && hello.raft_address != recorded_address(hello.from);
    if (const ConnectionPointer other = connection_of(hello.from)) {
        return copies_.check(hello, &other->hello, other->heard_at, remembers).value_or("");
    }
    return copies_.check(hello, nullptr, {}, remembers).value_or("");
}

HelloReply PeerAcceptor::reply_to_probe(const Connection& connection) {
    const Hello& hello = connection.hello;
    const TcpTransport::Peer* const peer = transport_.find(hello.from);
    HelloReply reply =
        raft::reply_to_probe(hello, expectation(),
                             {.http_address = options_.http_address,
                              .dialer_address = recorded_address(hello.from),
                              .is_continued = receiver_.continues(hello.disk.committed),
                              .is_blank = options_.is_empty(),
                              .has_heard_dialer = peer != nullptr && peer->status.disk_id != 0});
    if (reply.empty_node == 0 && !reply.awaits_founder && hello_of(hello.from) == nullptr &&
        hello.raft_address == recorded_address(hello.from)) {
        transport_.on_peer_with_other_data(hello.from);
    }
    return reply;
}

net::awaitable<bool> PeerAcceptor::receive_hello(ConnectionPointer connection) {
    HandshakeStatus status = HandshakeStatus::incomplete;
    while (status == HandshakeStatus::incomplete) {
        error_code error;
        const std::size_t bytes_read = co_await read_peer(connection->socket, connection->tls.get(),
                                                          connection->handshake.space(), error);
        if (stopped_) {
            co_return false;
        }
        if (error || !connection->is_open) {
            note_unfinished(*connection);
            co_return false;
        }
        status = connection->handshake.commit(bytes_read);
    }
    if (status != HandshakeStatus::complete) {
        refuse(*connection, to_string(status));
        co_return false;
    }
    if (!decode_hello(connection->handshake.body(), connection->hello)) {
        refuse(*connection, "malformed handshake");
        co_return false;
    }
    co_return true;
}

net::awaitable<bool> PeerAcceptor::shake_hands(ConnectionPointer connection) {
    if (options_.tls != nullptr) {
        const bool is_secure = co_await secure(connection);
        if (!is_secure) {
            co_return false;
        }
    }
    const bool received = co_await receive_hello(connection);
    if (!received) {
        co_return false;
    }
    error_code error;
    if (connection->hello.is_probe) {
        const std::string bytes = encode_hello_reply(reply_to_probe(*connection));
        co_await write_peer(connection->socket, connection->tls.get(), bytes, error);
        co_return false;
    }
    HelloReply reply = judge(*connection);
    note_other_data(connection->hello, reply.reason);
    if (reply.reason == HandshakeReason::wrong_cluster) {
        // As in PeerLink::shake_hands(), for a cluster whose initial members are gone.
        if (options_.may_rejoin && options_.is_empty() && connection->hello.founding_id != 0 &&
            connection->hello.to == options_.node_id) {
            receiver_.on_replaced(connection->hello.from);
        }
    } else if (reply.reason == HandshakeReason::accepted ||
               reply.reason == HandshakeReason::readmission) {
        if (std::string fault = copy_fault(connection->hello); !fault.empty()) {
            reply = {HandshakeReason::other_disk, std::move(fault), {}};
        }
    }
    reply.supported_version = options_.supported_version;
    const bool welcome = reply.reason == HandshakeReason::accepted;
    if (welcome) {
        reply.http_address = options_.http_address;
        reply.etcd_url = options_.etcd_url;
    } else {
        refuse(*connection, reply.text);
    }
    if (reply.reason == HandshakeReason::readmission) {
        // Messages from the lost data directory don't count any more.
        remove_connection_of(connection->hello.from);
        if (stopped_) {  // the receiver may have stopped the transport
            co_return false;
        }
        receiver_.on_disk_replaced(connection->hello.from, connection->hello.disk_id);
    }
    const std::string bytes = encode_hello_reply(reply);
    co_await write_peer(connection->socket, connection->tls.get(), bytes, error);
    // The members may have changed meanwhile.
    co_return welcome && !error && !stopped_ && connection->is_open &&
        judge(*connection).reason == HandshakeReason::accepted;
}

// A peer that connects again has given up its older connection.
void PeerAcceptor::adopt(const ConnectionPointer& connection) {
    remove_connection_of(connection->hello.from);
    if (stopped_) {  // the receiver may have stopped the transport
        return;
    }
    connection->is_accepted = true;
    connection->timeout.cancel();
    transport_.on_peer_heard(connection->hello, connection->remote_ip);
}

void PeerAcceptor::remove_connection_of(NodeId peer) {
    if (const ConnectionPointer older = connection_of(peer)) {
        remove(older);
    }
}

void PeerAcceptor::remove(const ConnectionPointer& connection) {
    const auto found = std::find(connections_.begin(), connections_.end(), connection);
    if (found == connections_.end()) {
        return;
    }
    connection->close();
    connections_.erase(found);
    if (connection->is_accepted) {
        transport_.on_peer_lost(connection->hello.from);
    }
}

net::awaitable<void> PeerAcceptor::receive_frames(ConnectionPointer connection) {
    while (connection->is_open) {
        const std::span<char> space = connection->reader.prepare();
        error_code error;
        const std::size_t bytes_read =
            co_await read_peer(connection->socket, connection->tls.get(), space, error);
        if (error || !connection->is_open || !take_bytes(*connection, bytes_read)) {
            co_return;
        }
    }
}

// Delivers what was read. After a large read it goes on with what else has arrived: with one read
// per turn of a busy event loop, small messages would wait for many turns behind a large one.
// Returns false when the connection must be closed.
bool PeerAcceptor::take_bytes(Connection& connection, std::size_t bytes_read) {
    connection.heard_at = steady_clock::now();
    for (std::size_t total = bytes_read;; total += bytes_read) {
        connection.reader.commit(bytes_read);
        transport_.on_bytes_received(connection.hello.from, bytes_read);
        if (!deliver(connection)) {
            return false;
        }
        if (total < large_read_bytes_min || total >= read_bytes_per_turn) {
            return true;
        }
        std::span<char> space = connection.reader.prepare();
        space = space.first(std::min(space.size(), read_bytes_per_turn));
        error_code error;
        connection.socket.non_blocking(true, error);
        if (!error) {
            bytes_read =
                connection.tls != nullptr
                    ? connection.tls->read(space, error)
                    : connection.socket.read_some(net::buffer(space.data(), space.size()), error);
        }
        if (error) {
            return error == net::error::would_block;
        }
    }
}

// Returns false when the connection must be closed.
bool PeerAcceptor::deliver(Connection& connection) {
    Frame frame;
    FrameFault fault = FrameFault::none;
    bool delivered = false;
    while (fault == FrameFault::none && connection.reader.next(frame)) {
        fault = deliver_frame(frame, connection.hello.from);
        if (!connection.is_open) {  // stopped, or replaced
            return false;
        }
        delivered = delivered || fault == FrameFault::none;
    }
    if (delivered) {
        receiver_.on_delivered();
    } else if (const FrameHeader* large = connection.reader.large_frame_under_way()) {
        receiver_.on_receiving(connection.hello.from, large->type == FrameType::raft);
    }
    if (!connection.is_open) {
        return false;
    }
    if (fault == FrameFault::none) {
        fault = connection.reader.fault();
    }
    if (fault != FrameFault::none) {
        refuse(connection, to_string(fault));
    }
    return fault == FrameFault::none;
}

FrameFault PeerAcceptor::deliver_frame(const Frame& frame, NodeId peer) {
    if (frame.header.type == FrameType::application) {
        receiver_.on_application(peer, frame.body);
        return FrameFault::none;
    }
    Message message;
    const FrameFault fault = decode_message(frame, peer, options_.node_id, message);
    if (fault == FrameFault::none) {
        receiver_.on_message(std::move(message));
    }
    return fault;
}

// Logs once why a connection is closed.
void PeerAcceptor::refuse(const Connection& connection, std::string_view reason) {
    std::string key(reason);
    key += '\n';
    key += connection.remote_ip.to_string();
    if (!log_once_.admits(key, steady_clock::now())) {
        return;
    }
    if (connection.hello.from == 0) {
        spdlog::warn("closed a connection from {}: {}", connection.remote_ip.to_string(), reason);
    } else {
        spdlog::warn("closed the connection from node {} at {} (Raft address {}): {}",
                     connection.hello.from, connection.remote_ip.to_string(),
                     connection.hello.raft_address, reason);
    }
}

}  // namespace cairn::raft
