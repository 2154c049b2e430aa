#include "raft/peers/tcp_transport.h"

#include <algorithm>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <spdlog/spdlog.h>

#include "raft/base/compiled_fmt.h"
#include "raft/peers/handshake.h"
#include "raft/peers/peer_acceptor.h"
#include "raft/peers/peer_link.h"
#include "raft/peers/peer_socket.h"
#include "raft/peers/tls.h"

namespace cairn::raft {

namespace {

constexpr int guests_max = 16;

}  // namespace

TcpTransport::TcpTransport(boost::asio::io_context& context, TcpTransportOptions options)
    : context_(context), options_(std::move(options)) {}

TcpTransport::~TcpTransport() {
    stop();
}

std::string TcpTransport::start(TransportReceiver& receiver) {
    receiver_ = &receiver;
    if (!is_handshake_address(options_.http_address) || !is_handshake_address(options_.etcd_url) ||
        !is_handshake_address(options_.raft_address)) {
        return "invalid advertised address: use at most 512 printable ASCII characters without "
               "spaces";
    }
    if (options_.tls != nullptr && options_.tls->get() == nullptr) {
        const std::string error = options_.tls->load();
        if (!error.empty()) {
            return error;
        }
    }
    acceptor_ = std::make_shared<PeerAcceptor>(context_, options_, *this, receiver);
    acceptor_->set_cluster_version(cluster_version_);
    std::string error = acceptor_->listen();
    if (!error.empty()) {
        acceptor_.reset();
        return error;
    }
    if (options_.raft_address.empty()) {
        options_.raft_address = address_text(options_.listen_host, acceptor_->port());
    }
    error = own_certificate_fault();
    if (!error.empty() && !options_.accepts_plaintext) {
        acceptor_.reset();
        return error;
    }
    if (!error.empty()) {
        spdlog::warn("{}", error);
    }
    acceptor_->start();
    for (const PeerAddress& peer : options_.peers) {
        add(peer, false);
    }
    return {};
}

std::string TcpTransport::own_certificate_fault() const {
    const auto own = parse_peer_address(options_.node_id, options_.raft_address);
    if (options_.tls == nullptr || !own || options_.tls->get()->covers(own->host)) {
        return {};
    }
    return "--peer-cert: the certificate is for " + options_.tls->get()->hosts() +
           ", not for this node's Raft address " + options_.raft_address +
           "; other members would reject it";
}

std::string TcpTransport::certificate_fault(const TlsSession& tls, NodeId peer,
                                            const std::string& address) const {
    const std::string recorded = acceptor_->recorded_address(peer);
    for (const std::string& expected : {recorded.empty() ? address : recorded, address}) {
        const std::optional<PeerAddress> parsed = parse_peer_address(peer, expected);
        if (!parsed || !tls.peer_covers(parsed->host)) {
            return "the certificate of node " + std::to_string(peer) + " is for " +
                   tls.peer_hosts() + ", not for its Raft address " + expected;
        }
    }
    return {};
}

bool TcpTransport::has_peer_at(const boost::asio::ip::address& address) const {
    return std::ranges::any_of(
        peers_, [&address](const Peer& peer) { return peer.link->remote_ip() == address; });
}

void TcpTransport::stop() {
    stopped_ = true;
    if (acceptor_ != nullptr) {
        acceptor_->stop();
    }
    for (const Peer& peer : peers_) {
        peer.link->stop();
    }
}

void TcpTransport::send(const Message& message) {
    if (const Peer* peer = find(header_of(message).to)) {
        peer->link->send(message);
    }
}

bool TcpTransport::send_application(NodeId to, std::string_view bytes) {
    const Peer* peer = find(to);
    return peer != nullptr && peer->link->send_application(bytes);
}

bool TcpTransport::has_room(NodeId to, std::size_t bytes) {
    const Peer* peer = find(to);
    return peer != nullptr && peer->link->has_room(bytes);
}

void TcpTransport::flush() {
    for (const Peer& peer : peers_) {
        peer.link->flush();
    }
}

std::uint16_t TcpTransport::listen_port() const {
    return acceptor_ == nullptr ? 0 : acceptor_->port();
}

void TcpTransport::set_members(std::span<const Member> members, std::span<const NodeId> removed,
                               const Standing& standing) {
    founding_id_ = standing.founding_id;
    is_inherited_ = standing.is_inherited;
    if (acceptor_ == nullptr || stopped_) {
        return;
    }
    const auto address_of = [&](const Member& member) { return acceptor_->address_of(member); };
    std::vector<Peer> kept;
    int guests = 0;
    for (Peer& peer : peers_) {
        const NodeId node = peer.link->peer();
        const auto member = std::ranges::find(members, node, &Member::id);
        const Hello* const hello = acceptor_->hello_of(node);
        const bool may_be_guest =
            member == members.end() && hello != nullptr && guests < guests_max &&
            (hello->rejoins > standing.rejoins || !std::ranges::binary_search(removed, node));
        if (may_be_guest ||
            (member != members.end() && address_of(*member) == peer.link->peer_address())) {
            peer.is_guest = may_be_guest;
            guests += may_be_guest ? 1 : 0;
            kept.push_back(std::move(peer));
        } else {
            peer.link->stop();
        }
    }
    peers_ = std::move(kept);
    for (const Member& member : members) {
        const std::optional<PeerAddress> address =
            parse_peer_address(member.id, address_of(member));
        if (member.id != options_.node_id && find(member.id) == nullptr && address) {
            add(*address, false);
        }
    }
    acceptor_->set_members(members, removed, standing);
}

void TcpTransport::set_cluster_version(ClusterVersion version) {
    cluster_version_ = version;
    if (acceptor_ != nullptr && !stopped_) {
        acceptor_->set_cluster_version(version);
    }
}

std::vector<PeerStatus> TcpTransport::peers() const {
    std::vector<PeerStatus> statuses;
    for (const Peer& peer : peers_) {
        const PeerLink& link = *peer.link;
        PeerStatus& status = statuses.emplace_back(peer.status);
        status.id = link.peer();
        status.raft_address = link.peer_address();
        status.connected = link.is_up();
        status.heard = acceptor_->hello_of(link.peer()) != nullptr;
        status.dropped_frames = link.dropped_frames();
        status.sent_bytes = link.sent_bytes();
        status.queued_bytes = link.outbox().bytes();
        status.queued_frames = link.outbox().frames();
        status.rejection = link.rejection();
    }
    return statuses;
}

void TcpTransport::on_link_up(NodeId node, const std::string& http_address,
                              const std::string& etcd_url) {
    if (Peer* peer = find(node); peer != nullptr && !http_address.empty()) {
        peer->status.http_address = http_address;
        peer->status.etcd_url = etcd_url;
    }
    receiver_->on_peer_connected(node);
}

void TcpTransport::on_link_refused_as_removed(NodeId node, bool is_replaced) {
    const Peer* peer = find(node);
    // Only members know who was removed. But a directory that was never admitted knows only the
    // initial members, and those may all be gone.
    const bool hears_guests = is_replaced && !receiver_->disk_record().was_admitted;
    if (peer != nullptr && (!peer->is_guest || hears_guests)) {
        if (is_replaced) {
            receiver_->on_replaced(node);
        } else {
            receiver_->on_removed(node);
        }
    }
}

void TcpTransport::Peer::take_hello(const Hello& hello) {
    if (!hello.http_address.empty()) {
        status.http_address = hello.http_address;
    }
    status.etcd_url = hello.etcd_url;
    status.disk_id = hello.disk_id;
    status.supported_version = hello.supported_version;
    status.founding_id = hello.founding_id;
    status.has_other_data = false;
}

void TcpTransport::on_peer_heard(const Hello& hello, const boost::asio::ip::address& source) {
    const std::optional<PeerAddress> address = parse_peer_address(hello.from, hello.raft_address);
    Peer* known = find(hello.from);
    if (known != nullptr && address && known->link->peer_address() != hello.raft_address) {
        known->link->stop();  // the peer has moved
        known->link = make_link(*address);
    } else if (known == nullptr && address &&
               std::ranges::count(peers_, true, &Peer::is_guest) < guests_max) {
        add(*address, true);
    }
    if (Peer* peer = find(hello.from)) {
        peer->take_hello(hello);
        peer->link->set_source(source);
        peer->link->retry_now();
    }
    receiver_->on_peer_connected(hello.from);
}

void TcpTransport::on_peer_with_other_data(NodeId node) {
    if (Peer* peer = find(node)) {
        peer->status.has_other_data = true;
    }
}

void TcpTransport::on_peer_lost(NodeId node) {
    if (const Peer* peer = find(node); peer != nullptr && peer->is_guest) {
        peer->link->stop();
        std::erase_if(peers_, [node](const Peer& other) { return other.link->peer() == node; });
    } else if (peer != nullptr) {
        peer->link->set_source({});
    }
    receiver_->on_peer_disconnected(node);
}

void TcpTransport::on_bytes_received(NodeId node, std::size_t bytes) {
    if (Peer* peer = find(node)) {
        peer->status.received_bytes += bytes;
    }
}

TcpTransport::Peer* TcpTransport::find(NodeId node) {
    const auto found = std::ranges::find_if(
        peers_, [node](const Peer& peer) { return peer.link->peer() == node; });
    return found == peers_.end() ? nullptr : &*found;
}

void TcpTransport::add(const PeerAddress& address, bool is_guest) {
    Peer peer;
    peer.link = make_link(address);
    peer.is_guest = is_guest;
    if (const Hello* hello = acceptor_->hello_of(address.id)) {  // connected to this node earlier
        peer.take_hello(*hello);
    }
    peers_.push_back(std::move(peer));
}

std::shared_ptr<PeerLink> TcpTransport::make_link(const PeerAddress& address) {
    auto link = std::make_shared<PeerLink>(context_, options_, address, *this);
    link->start();
    return link;
}

}  // namespace cairn::raft
