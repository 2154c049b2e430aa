#include "raft/peers/peer_link.h"

#include <array>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include "raft/core/invariant.h"
#include "raft/peers/peer_acceptor.h"
#include "raft/peers/peer_socket.h"

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;
using std::chrono::steady_clock;

namespace {

constexpr std::size_t buffers_per_write = 256;
constexpr std::uint64_t bytes_per_write = 1U << 20;
// The limit for one flush, so that other peers get their turn.
constexpr std::uint64_t bytes_per_flush = 4U << 20;
constexpr std::size_t logged_failures_max = 8;

}  // namespace

PeerLink::PeerLink(net::io_context& context, const TcpTransportOptions& options,
                   const PeerAddress& peer, TcpTransport& transport)
    : options_(options),
      peer_(peer),
      address_(address_text(peer.host, peer.port)),
      transport_(transport),
      context_(context),
      socket_(context),
      host_(std::make_shared<NameLookup>(peer.host, peer.port)),
      dial_wait_(context),
      pause_(context),
      timeout_(context),
      encoder_(options.frame_bytes_max),
      outbox_(options.outbox_bytes_max),
      log_once_(logged_failures_max),
      random_(options.random_seed + peer.id) {}

void PeerLink::start() {
    net::co_spawn(socket_.get_executor(), run(),
                  TaskEnd{"the connection to a peer", shared_from_this()});
}

void PeerLink::stop() {
    stopped_ = true;
    is_up_ = false;
    dropped_frames_ += outbox_.clear();
    close_socket();
    if (const std::shared_ptr<Dialing> dialing = dialing_.lock()) {
        dialing->cancel();
    }
    pause_.cancel();
    timeout_.cancel();
}

void PeerLink::send(const Message& message) {
    if (!is_up_) {
        ++dropped_frames_;
        return;
    }
    count_dropped(encoder_.encode(message, outbox_));
}

bool PeerLink::send_application(std::string_view bytes) {
    if (!has_room(bytes.size())) {
        return false;
    }
    const EncodeOutcome outcome = encoder_.encode_application(bytes, outbox_);
    RAFT_ASSERT(outcome != EncodeOutcome::full);
    count_dropped(outcome);
    return true;
}

bool PeerLink::has_room(std::size_t bytes) {
    const bool fits = outbox_.fits_application(frame_header_bytes + bytes);
    refused_ = refused_ || !fits;
    return is_up_ && fits;
}

void PeerLink::count_dropped(EncodeOutcome outcome) {
    if (outcome == EncodeOutcome::queued) {
        return;
    }
    ++dropped_frames_;
    const bool too_large = outcome == EncodeOutcome::too_large;
    if (log_once_.admits(too_large ? "too large" : "full", steady_clock::now())) {
        spdlog::warn("dropped a message to node {}: {}", peer_.id,
                     too_large ? "larger than the maximum frame size" : "the send queue is full");
    }
}

void PeerLink::flush() {
    if (!is_up_ || draining_ || outbox_.empty()) {
        return;
    }
    if (write_now() == WriteOutcome::would_block) {
        draining_ = true;
        net::co_spawn(socket_.get_executor(), drain(connection_),
                      TaskEnd{"writing to a peer", shared_from_this()});
    }
}

// The socket's buffers nearly always have room, so a write usually costs one system call and no
// turn of the event loop.
PeerLink::WriteOutcome PeerLink::write_now() {
    std::array<iovec, buffers_per_write> buffers;
    std::uint64_t written_total = 0;
    while (!outbox_.empty()) {
        if (written_total >= bytes_per_flush) {
            return WriteOutcome::would_block;
        }
        const std::size_t count = outbox_.gather(buffers, bytes_per_write);
        error_code error;
        const std::size_t written = write_some({buffers.data(), count}, error);
        if (!error) {
            outbox_.consume(written);
            written_total += written;
            sent_bytes_ += written;
            tell_room();
        } else if (error == net::error::would_block) {
            return WriteOutcome::would_block;
        } else if (error != net::error::interrupted) {
            break_connection(failure_text("write", error));
            return WriteOutcome::failed;
        }
    }
    return WriteOutcome::done;
}

std::size_t PeerLink::write_some(std::span<const iovec> buffers, error_code& error) {
    if (tls_ != nullptr) {
        return tls_->write(buffers, error);
    }
    msghdr what{};
    what.msg_iov = const_cast<iovec*>(buffers.data());  // sendmsg only reads it
    what.msg_iovlen = buffers.size();
    const ssize_t written = ::sendmsg(socket_.native_handle(), &what, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (written < 0) {
        error.assign(errno, boost::system::system_category());
        return 0;
    }
    return static_cast<std::size_t>(written);
}

// The notification is posted, because flush() may be the caller.
void PeerLink::tell_room() {
    if (refused_ && outbox_.application_bytes() <= Outbox::application_bytes_max / 2) {
        refused_ = false;
        net::post(socket_.get_executor(), [self = shared_from_this()] {
            if (!self->stopped_) {
                self->transport_.receiver_->on_delivered();
            }
        });
    }
}

net::awaitable<void> PeerLink::drain(std::uint64_t connection) {
    while (true) {
        const auto [error] = co_await socket_.async_wait(net::socket_base::wait_write, as_value);
        if (!is_up_ || connection_ != connection) {
            co_return;
        }
        if (error) {
            break_connection(failure_text("write", error));
            co_return;
        }
        if (write_now() != WriteOutcome::would_block) {
            draining_ = false;
            co_return;
        }
    }
}

// May be called by send() or flush(), so it only closes the socket. run() tells the transport.
void PeerLink::break_connection(std::string reason) {
    is_up_ = false;
    failure_ = std::move(reason);
    dropped_frames_ += outbox_.clear();
    close_socket();
}

net::awaitable<void> PeerLink::run() {
    while (!stopped_) {
        const DialOutcome outcome = co_await dial();
        if (stopped_) {
            co_return;
        }
        if (outcome == DialOutcome::connected) {
            begin_connection();
            co_await read_until_broken();
            if (stopped_) {
                co_return;
            }
            spdlog::info("lost connection to node {} at {}: {}; reconnecting", peer_.id, address_,
                         failure_);
            transport_.receiver_->on_peer_disconnected(peer_.id);
        } else {
            log_failure(outcome);
        }
        close_socket();
        if (stopped_) {  // the receiver may have stopped the transport
            co_return;
        }
        const std::chrono::milliseconds pause = pause_after(outcome);
        if (pause.count() > 0) {
            pause_.expires_after(pause);
            co_await pause_.async_wait(as_value);
        }
    }
}

// While a cluster migrates to TLS, no missing or wrong certificate may interrupt it.
net::awaitable<PeerLink::DialOutcome> PeerLink::dial() {
    const DialOutcome outcome = co_await dial(options_.tls != nullptr);
    if (outcome != DialOutcome::failed || tls_ == nullptr || !options_.accepts_plaintext ||
        stopped_ || timed_out_) {
        co_return outcome;
    }
    if (log_once_.admits("without TLS: " + failure_, steady_clock::now())) {
        spdlog::warn("connecting to node {} at {} without TLS: {}", peer_.id, address_, failure_);
    }
    close_socket();
    co_return co_await dial(false);
}

net::awaitable<PeerLink::DialOutcome> PeerLink::dial(bool uses_tls) {
    tls_.reset();
    timed_out_ = false;
    const bool connected = co_await connect();
    DialOutcome outcome = DialOutcome::failed;
    if (connected && !stopped_) {
        start_timeout(options_.handshake_timeout_ms);
        bool is_ready = true;
        if (uses_tls) {
            is_ready = co_await secure();
        }
        if (is_ready) {
            outcome = co_await shake_hands();
        }
        if (outcome != DialOutcome::connected) {
            host_->demote(remote_);  // the peer may be at another address of its name
        }
    }
    timeout_.expires_at(steady_clock::time_point::max());
    co_return outcome;
}

net::awaitable<bool> PeerLink::connect() {
    const std::chrono::milliseconds round_trip(options_.round_trip_ms);
    // The nodes must find each other while DNS is down or wrong. The handshake shows who is there.
    const DialOptions options{.lookup_timeout = round_trip,
                              .connect_timeout = round_trip,
                              .always_uses_last_addresses = true};
    dialing_ = dial_host(context_, host_, options, [self = shared_from_this()](Dialed dialed) {
        self->take_connection(std::move(dialed));
    });
    dial_wait_.expires_at(steady_clock::time_point::max());
    co_await dial_wait_.async_wait(as_value);
    co_return socket_.is_open();
}

void PeerLink::take_connection(Dialed dialed) {
    dial_wait_.cancel();
    if (dialed.error || stopped_) {
        timed_out_ = dialed.error == net::error::timed_out;
        failure_ = failure_text(dialed.is_lookup_error ? "name lookup" : "connect", dialed.error);
        return;
    }
    socket_ = std::move(dialed.socket);
    remote_ = dialed.remote;
    tune_peer_socket(socket_, options_.round_trip_ms);
}

net::awaitable<bool> PeerLink::secure() {
    tls_ = std::make_unique<TlsSession>(options_.tls->get(), socket_.native_handle(),
                                        TlsSession::Side::client, peer_.host);
    TlsSession::Status status = tls_->handshake();
    while (status == TlsSession::Status::wants_read || status == TlsSession::Status::wants_write) {
        const bool is_ready = co_await wait_for_tls(socket_, *tls_);
        if (!is_ready || stopped_) {
            failure_ = failure_text("TLS handshake", net::error::operation_aborted);
            co_return false;
        }
        status = tls_->handshake();
    }
    if (status == TlsSession::Status::failed) {
        failure_ = "TLS handshake: " + (tls_->has_received()
                                            ? tls_->failure()
                                            : "the peer disconnected; it may have no certificate "
                                              "for its Raft address (--peer-cert)");
        co_return false;
    }
    failure_ = transport_.certificate_fault(*tls_, peer_.id, address_);
    const bool is_trusted = failure_.empty();
    co_return is_trusted;
}

net::awaitable<PeerLink::DialOutcome> PeerLink::shake_hands() {
    const std::string bytes =
        encode_hello({.cluster_id = options_.cluster_id,
                      .from = options_.node_id,
                      .to = peer_.id,
                      .http_address = options_.http_address,
                      .raft_address = options_.raft_address,
                      .disk_id = options_.disk_id,
                      .replaced_disk_id = options_.replaced_disk_id,
                      .supported_version = options_.supported_version,
                      .founding_id = transport_.founding_id(),
                      .expected_disk_id = transport_.acceptor_->expected_disk_id(peer_.id),
                      .etcd_url = options_.etcd_url,
                      .rejoins = options_.rejoins,
                      .disk = transport_.receiver_->disk_record(),
                      .is_inherited = transport_.is_inherited_,
                      .known_disk_id = transport_.acceptor_->known_disk_id(peer_.id)});
    error_code error;  // if the write fails, the read below reports the error
    co_await write_peer(socket_, tls_.get(), bytes, error);
    HandshakeBuffer input(HandshakeKind::hello_reply);
    HandshakeStatus status = HandshakeStatus::incomplete;
    while (status == HandshakeStatus::incomplete) {
        const std::size_t bytes_read =
            co_await read_peer(socket_, tls_.get(), input.space(), error);
        if (error || stopped_) {
            failure_ = failure_text("handshake", error);
            co_return DialOutcome::failed;
        }
        status = input.commit(bytes_read);
    }
    HelloReply reply;
    if (status != HandshakeStatus::complete || !decode_hello_reply(input.body(), reply)) {
        failure_ = status == HandshakeStatus::complete ? "malformed handshake" : to_string(status);
        co_return DialOutcome::failed;
    }
    const bool is_about_data =
        means_other_data(reply.reason) || reply.reason == HandshakeReason::wrong_cluster;
    rejection_ = is_about_data ? reply.text : std::string();
    if (reply.reason != HandshakeReason::accepted) {
        failure_ = reply.text;
        if (reply.reason == HandshakeReason::certificate) {
            co_return DialOutcome::failed;
        }
        // A restored or recovered cluster has an id that the initial members don't give. So it
        // says wrong_cluster to a directory that was made from them. An empty one loses nothing if
        // it rejoins.
        const bool is_replaced =
            reply.is_replaced ||
            (reply.reason == HandshakeReason::wrong_cluster && options_.is_empty());
        if (reply.reason == HandshakeReason::removed || (is_replaced && options_.may_rejoin)) {
            transport_.on_link_refused_as_removed(peer_.id, is_replaced);
        }
        co_return DialOutcome::refused;
    }
    const ClusterVersion needed = transport_.cluster_version();
    if (reply.supported_version < needed) {
        failure_ = too_old_text(peer_.id, reply.supported_version, needed);
        co_return DialOutcome::refused;
    }
    if (timed_out_) {  // the timer closed the socket just after the last byte
        failure_ = failure_text("handshake", {});
        co_return DialOutcome::failed;
    }
    peer_http_address_ = reply.http_address;
    peer_etcd_url_ = reply.etcd_url;
    co_return DialOutcome::connected;
}

void PeerLink::begin_connection() {
    is_up_ = true;
    ++connection_;
    draining_ = false;
    refused_ = false;
    failure_.clear();
    up_since_ = steady_clock::now();
    spdlog::info("connected to node {} at {}{}", peer_.id, address_,
                 options_.tls != nullptr && tls_ == nullptr ? " without TLS" : "");
    transport_.on_link_up(peer_.id, peer_http_address_, peer_etcd_url_);
}

// The peer never sends anything here. Reading notices the end of the connection.
net::awaitable<void> PeerLink::read_until_broken() {
    if (!is_up_) {
        co_return;
    }
    std::array<char, 16> bytes;
    error_code error;
    co_await read_peer(socket_, tls_.get(), bytes, error);
    if (!stopped_ && is_up_) {
        break_connection(error ? error.message() : "unexpected data from the peer");
    }
}

// A connection that lasted is made again at once, and an attempt that timed out has waited enough.
// A refusal gets no longer pause: a node on a new disk listens only briefly for its old cluster.
std::chrono::milliseconds PeerLink::pause_after(DialOutcome outcome) {
    const std::chrono::milliseconds pause(options_.reconnect_pause_ms);
    if (outcome == DialOutcome::connected && steady_clock::now() - up_since_ >= pause) {
        log_once_.clear();
        return {};
    }
    const auto longest = static_cast<std::uint64_t>(pause.count());
    return std::chrono::milliseconds(timed_out_ ? 0 : random_.between(longest / 2, longest));
}

void PeerLink::log_failure(DialOutcome outcome) {
    if (!log_once_.admits(failure_, steady_clock::now())) {
        return;
    }
    if (outcome == DialOutcome::refused) {
        spdlog::error("node {} at {} rejected the connection: {}; retrying", peer_.id, address_,
                      failure_);
    } else {
        spdlog::warn("can't reach node {} at {}: {}; retrying", peer_.id, address_, failure_);
    }
}

std::string PeerLink::failure_text(const char* step, const error_code& error) const {
    return std::string(step) + ": " + (timed_out_ ? "timed out" : error.message());
}

// Restarts the timer; dial() stops it.
void PeerLink::start_timeout(int timeout_ms) {
    timeout_.expires_after(std::chrono::milliseconds(timeout_ms));
    timeout_.async_wait([self = shared_from_this()](const error_code& error) {
        // Without an error it may still be an old wait, which ended just before a restart.
        if (!error && self->timeout_.expiry() <= steady_clock::now()) {
            self->timed_out_ = true;
            self->close_socket();
        }
    });
}

void PeerLink::close_socket() {
    error_code ignored;  // the socket is closed in any case
    socket_.close(ignored);
}

}  // namespace cairn::raft
