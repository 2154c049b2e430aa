// Raft messages over TCP: one outgoing connection to every peer, which only sends, and incoming
// connections, which only receive.
//
// Runs entirely on the Raft thread's io_context. The connecting side starts with a Hello (protocol
// version, cluster id, its own node id and the one it expects). The other side accepts it, or
// refuses with a reason that is logged once. A lost connection is made again at once, then after
// short pauses, and whenever the peer connects to this node.
//
// The queue for each peer is limited. Raft's messages that don't fit are dropped. An empty queue
// takes a single frame of any size up to frame_bytes_max. flush() sends everything queued in a turn
// in one gathered write, as far as the socket takes it at once. Large payloads are not copied.
//
// A connected peer is reached at the address that it announced, even if the members know another
// one. That includes nodes of the same cluster that aren't members: they may have become some by a
// change that hasn't arrived here yet. If that address is a name, the source of the peer's
// connection is tried, too, because DNS caches lag behind a pod that has moved.
//
// With TLS, both sides of a connection have a certificate of a trusted CA. It must be for the host
// of the member's recorded address, and for the one that the node announces if that is another. So
// a member that moves to another host needs a certificate for both.
//
// The receiver is never called from within send(), send_application() or flush(). A slow name
// lookup delays the lookup of other names.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "raft/core/transport.h"

namespace boost::asio {
class io_context;
namespace ip {
class address;
}
}  // namespace boost::asio

namespace cairn::raft {

class PeerAcceptor;
class PeerLink;
class TlsIdentity;
class TlsSession;
struct Hello;

struct PeerAddress {
    NodeId id = 0;
    std::string host;
    std::uint16_t port = 0;
};

struct TcpTransportOptions {
    std::uint64_t cluster_id = 0;
    NodeId node_id = 0;
    std::string listen_host;
    std::uint16_t listen_port = 0;  // 0: any free port (tests)
    // This node's, announced to peers in the handshake.
    std::string http_address;
    std::string etcd_url;      // empty: none
    std::string raft_address;  // empty: the listening address
    std::uint64_t disk_id = 0;
    std::uint64_t replaced_disk_id = 0;
    std::uint64_t rejoins = 0;  // Identity::rejoins
    // --rejoin: a replaced data directory counts as removed, and copies of members stay out.
    bool may_rejoin = false;
    // Whether this node has created its cluster from nothing, and not by a restore or a recovery.
    bool is_founded_empty = false;
    // Whether this node is an initial member without a term and a log.
    std::function<bool()> is_empty = [] { return false; };
    ClusterVersion supported_version = 1;
    std::vector<PeerAddress> peers;  // without this node, until set_members()
    // Null: no TLS. New connections use what it last loaded.
    std::shared_ptr<TlsIdentity> tls;
    // For the time in which the nodes of a running cluster get their certificates: accepts peers
    // without TLS, and connects without it where it fails.
    bool accepts_plaintext = false;
    std::uint64_t frame_bytes_max = 16U << 20;
    std::uint64_t outbox_bytes_max = 32U << 20;
    int handshake_timeout_ms = 3000;
    // More than any round trip takes. An attempt to connect is repeated after this time, and a
    // connection ends when the peer's machine acknowledges nothing for a few times as long.
    int round_trip_ms = 300;
    int reconnect_pause_ms = 200;
    // The oldest unfinished handshake gives way to a new connection.
    int incoming_connections_max = 64;
    std::uint64_t random_seed = 1;  // for the length of pauses
};

class TcpTransport final : public Transport {
 public:
    TcpTransport(boost::asio::io_context& context, TcpTransportOptions options);
    ~TcpTransport() override;

    // These replace the ones in the options; before start().
    void set_http_address(const std::string& address) { options_.http_address = address; }
    void set_etcd_url(const std::string& url) { options_.etcd_url = url; }
    // Listens and connects; at most once. Returns an empty string, or why it can't.
    std::string start(TransportReceiver& receiver);
    // Closes every socket; the receiver isn't called afterwards. The io_context must still run, or
    // be drained, after this.
    void stop();

    void send(const Message& message) override;
    bool send_application(NodeId to, std::string_view bytes) override;
    bool has_room(NodeId to, std::size_t bytes) override;
    void flush() override;

    std::uint16_t listen_port() const;  // the one in use
    void set_members(std::span<const Member> members, std::span<const NodeId> removed,
                     const Standing& standing) override;
    void set_cluster_version(ClusterVersion version) override;
    std::vector<PeerStatus> peers() const override;

 private:
    friend class PeerAcceptor;
    friend class PeerLink;

    struct Peer {
        std::shared_ptr<PeerLink> link;
        PeerStatus status;      // without what peers() reads from the link and the acceptor
        bool is_guest = false;  // not a member that this node knows

        void take_hello(const Hello& hello);
    };

    ClusterVersion cluster_version() const { return cluster_version_; }
    std::uint64_t founding_id() const { return founding_id_; }
    std::string own_certificate_fault() const;
    // Why `peer` at `address` can't have this certificate; empty if it can.
    std::string certificate_fault(const TlsSession& tls, NodeId peer,
                                  const std::string& address) const;
    // Whether a connection from there may be a peer's; it may be one in any case.
    bool has_peer_at(const boost::asio::ip::address& address) const;
    void on_link_up(NodeId node, const std::string& http_address, const std::string& etcd_url);
    void on_link_refused_as_removed(NodeId node, bool is_replaced);
    void on_peer_heard(const Hello& hello, const boost::asio::ip::address& source);
    void on_peer_with_other_data(NodeId node);
    void on_peer_lost(NodeId node);
    void on_bytes_received(NodeId node, std::size_t bytes);
    Peer* find(NodeId node);
    void add(const PeerAddress& address, bool is_guest);
    std::shared_ptr<PeerLink> make_link(const PeerAddress& address);

    boost::asio::io_context& context_;
    TcpTransportOptions options_;
    TransportReceiver* receiver_ = nullptr;  // from start() on
    std::shared_ptr<PeerAcceptor> acceptor_;
    std::vector<Peer> peers_;
    ClusterVersion cluster_version_ = 1;
    std::uint64_t founding_id_ = 0;
    bool is_inherited_ = false;
    bool stopped_ = false;
};

}  // namespace cairn::raft
