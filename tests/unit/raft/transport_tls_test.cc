// The transport with TLS. Node N is at 127.0.0.N, so that each has a host of its own.
#include <algorithm>
#include <array>
#include <deque>
#include <memory>

#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "raft/peers/peer_socket.h"
#include "raft/peers/tls.h"
#include "tests/support/test_ca.h"
#include "tests/unit/raft/transport_testing.h"

using namespace cairn::raft;
using namespace cairn::raft::transport_testing;
using cairn::raft::testing::TestCa;

namespace {

std::string host_of(NodeId node) {
    return "127.0.0." + std::to_string(node);
}

struct Cluster {
    explicit Cluster(std::size_t count) : options(count), running(count) {
        std::vector<PeerAddress> all;
        for (NodeId node = 1; node <= count; ++node) {
            all.push_back({node, host_of(node), free_port()});
        }
        for (NodeId node = 1; node <= count; ++node) {
            std::vector<PeerAddress> peers = all;
            std::erase_if(peers, [node](const PeerAddress& peer) { return peer.id == node; });
            options_of(node) = make_options(node, all[node - 1].port, std::move(peers));
            options_of(node).listen_host = host_of(node);
            options_of(node).tls = ca.identity("IP:" + host_of(node));
        }
    }
    TcpTransportOptions& options_of(NodeId node) { return options[node - 1]; }
    TestNode& at(NodeId node) { return *running[node - 1]; }
    std::string address_of(NodeId node) {
        return address_text(host_of(node), options_of(node).listen_port);
    }
    void start(NodeId node) {
        stop(node);
        running[node - 1] = std::make_unique<TestNode>(context, options_of(node));
        REQUIRE(at(node).error == "");
    }
    void start() {
        for (NodeId node = 1; node <= running.size(); ++node) {
            start(node);
        }
    }
    void stop(NodeId node) { running[node - 1].reset(); }
    bool is_linked(NodeId from, NodeId to) {
        const std::vector<PeerStatus> peers = at(from).transport->peers();
        return std::ranges::any_of(peers, [to](const PeerStatus& peer) {
            return peer.id == to && peer.connected && peer.heard;
        });
    }
    bool all_linked() {
        for (NodeId a = 1; a <= running.size(); ++a) {
            for (NodeId b = 1; b <= running.size(); ++b) {
                if (a != b && !is_linked(a, b)) {
                    return false;
                }
            }
        }
        return true;
    }
    bool run(const std::function<bool()>& done) { return run_until(context, done); }
    void run_for(milliseconds duration) {
        const auto end = steady_clock::now() + duration;
        run([end] { return steady_clock::now() > end; });
    }
    // Sends messages of all sizes, and checks that they arrive.
    void exchange(NodeId from, NodeId to) {
        Recorder& recorder = at(to).recorder;
        recorder.messages.clear();
        const AppendEntries large =
            make_append(from, to, {std::string(3U << 20, 'x'), "", std::string(70'000, 'y')});
        at(from).transport->send(TimeoutNow{{group, from, to, 4}});
        at(from).transport->send(large);
        at(from).transport->send(TimeoutNow{{group, from, to, 5}});
        at(from).transport->flush();
        REQUIRE(run([&recorder] { return recorder.messages.size() == 3; }));
        CHECK((encode(recorder.messages[1]) == encode(large)));
    }

    net::io_context context;
    TestCa ca;
    std::vector<TcpTransportOptions> options;
    std::vector<std::unique_ptr<TestNode>> running;
};

// What a TLS client says first.
std::string client_hello(const std::shared_ptr<TlsIdentity>& identity) {
    std::array<int, 2> ends{};
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
    std::string bytes(4096, '\0');
    {
        TlsSession client(identity->get(), ends[0], TlsSession::Side::client);
        CHECK(client.handshake() == TlsSession::Status::wants_read);
        bytes.resize(static_cast<std::size_t>(::read(ends[1], bytes.data(), bytes.size())));
    }
    ::close(ends[0]);
    ::close(ends[1]);
    return bytes;
}

}  // namespace

TEST_CASE("transport tls: nodes exchange messages, and reconnect after a restart") {
    LogCapture log;
    Cluster nodes(3);
    nodes.start();
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    for (const auto& [from, to] : {std::pair{1, 2}, {2, 1}, {3, 1}, {2, 3}}) {
        nodes.exchange(static_cast<NodeId>(from), static_cast<NodeId>(to));
    }
    nodes.stop(2);
    REQUIRE(nodes.run([&] { return nodes.at(1).recorder.disconnects[2] == 2; }));
    nodes.start(2);
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    nodes.exchange(1, 2);
    CHECK(log.count("without TLS") == 0);
}

TEST_CASE("transport tls: a node with a wrong certificate, or none, is refused with the reason") {
    struct Case {
        const char* what;
        std::function<void(Cluster&, const TestCa& foreign)> arrange;
        std::vector<const char*> lines;
    };
    const std::vector<Case> cases{
        {"foreign CA",
         [](Cluster& nodes, const TestCa& foreign) {
             TlsFiles files = foreign.issue("node", "IP:127.0.0.2");
             files.ca = nodes.ca.file();
             nodes.options_of(2).tls = std::make_shared<TlsIdentity>(files);
         },
         {"from a CA that this node doesn't trust", "it doesn't trust the CA"}},
        {"expired",
         [](Cluster& nodes, const TestCa&) {
             nodes.options_of(2).tls = nodes.ca.identity("IP:127.0.0.2", -3600, -60);
         },
         {"the peer's certificate has expired", "certificate: it has expired"}},
        {"no TLS",
         [](Cluster& nodes, const TestCa&) { nodes.options_of(2).tls = nullptr; },
         {"it doesn't use TLS", "this cluster requires TLS", "the other side uses TLS",
          "it may have no certificate"}},
    };
    for (const Case& wrong : cases) {
        CAPTURE(wrong.what);
        LogCapture log;
        Cluster nodes(2);
        const TestCa foreign;
        wrong.arrange(nodes, foreign);
        nodes.start();
        for (const char* line : wrong.lines) {
            CAPTURE(line);
            CHECK(nodes.run([&] { return log.count(line) > 0; }));
        }
        nodes.run_for(milliseconds(50));
        CHECK(nodes.at(1).recorder.calls == 0);
        CHECK(nodes.at(2).recorder.calls == 0);
        CHECK(log.count("connected to node") == 0);
    }
}

TEST_CASE("transport tls: a node doesn't start with a certificate for another host") {
    Cluster nodes(2);
    nodes.options_of(2).tls = nodes.ca.identity("IP:127.0.0.3,DNS:node");
    const std::string error = TestNode(nodes.context, nodes.options_of(2)).error;
    CHECK(error.find("is for IP Address:127.0.0.3, DNS:node, not for") != std::string::npos);
    nodes.options_of(2).tls = std::make_shared<TlsIdentity>(TlsFiles{"/no", "/no", "/no"});
    CHECK(TestNode(nodes.context, nodes.options_of(2)).error == "/no: No such file or directory");
}

TEST_CASE("transport tls: a certificate of the same CA doesn't make a node another member") {
    LogCapture log;
    Cluster nodes(3);
    nodes.start(1);
    // Node 3 with its own certificate says that it is node 2, which has moved.
    TcpTransportOptions options = nodes.options_of(3);
    options.node_id = 2;
    TestNode impostor(nodes.context, options);
    const std::string line =
        "the certificate of node 2 is for IP Address:127.0.0.3, not for its "
        "Raft address " +
        nodes.address_of(2);
    REQUIRE(nodes.run([&] { return log.count(line) >= 2; }));  // on both sides
    CHECK(impostor.recorder.calls == 0);
    CHECK(nodes.at(1).recorder.connects.empty());
    nodes.start(2);
    CHECK(nodes.run([&] { return nodes.is_linked(1, 2); }));
    nodes.exchange(1, 2);
}

TEST_CASE("transport tls: who isn't a member yet is held against its address once it is one") {
    Cluster nodes(3);
    for (NodeId node : {1, 2}) {
        nodes.options_of(node).peers.clear();
    }
    nodes.start(1);
    nodes.start(2);
    TcpTransportOptions options = nodes.options_of(3);
    options.node_id = 2;
    options.peers = {{1, host_of(1), nodes.options_of(1).listen_port}};
    TestNode impostor(nodes.context, options);
    REQUIRE(nodes.run([&] { return nodes.is_linked(1, 2); }));
    const std::vector<Member> members{{1, nodes.address_of(1), 0, false},
                                      {2, nodes.address_of(2), 0, false}};
    nodes.at(1).transport->set_members(members, {}, {});
    CHECK_FALSE(nodes.is_linked(1, 2));
    nodes.at(2).transport->set_members(members, {}, {});
    REQUIRE(nodes.run([&] { return nodes.is_linked(1, 2) && nodes.is_linked(2, 1); }));
    nodes.exchange(1, 2);
    CHECK(impostor.recorder.messages.empty());
}

TEST_CASE("transport tls: a member can move with a certificate for both hosts") {
    Cluster nodes(2);
    nodes.start();
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    nodes.stop(2);
    nodes.options_of(2).listen_host = "127.0.0.3";
    nodes.options_of(2).tls = nodes.ca.identity("IP:127.0.0.2,IP:127.0.0.3");
    nodes.start(2);
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    nodes.exchange(1, 2);
}

TEST_CASE("transport tls: a cluster without TLS migrates member by member") {
    LogCapture log;
    Cluster nodes(3);
    std::vector<std::shared_ptr<TlsIdentity>> identities;
    for (TcpTransportOptions& options : nodes.options) {
        identities.push_back(std::exchange(options.tls, nullptr));
    }
    nodes.start();
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    CHECK(log.count("without TLS") == 0);  // which nobody asked for
    for (const bool accepts_plaintext : {true, false}) {
        for (NodeId node = 1; node <= 3; ++node) {
            nodes.options_of(node).tls = identities[node - 1];
            nodes.options_of(node).accepts_plaintext = accepts_plaintext;
            nodes.stop(node);
            nodes.run_for(milliseconds(30));
            nodes.start(node);
            REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
            nodes.exchange(node, node % 3 + 1);
            nodes.exchange(node % 3 + 1, node);
        }
    }
}

TEST_CASE("transport tls: a wrong certificate doesn't interrupt a migration, but is said") {
    LogCapture log;
    Cluster nodes(2);
    for (TcpTransportOptions& options : nodes.options) {
        options.accepts_plaintext = true;
    }
    nodes.options_of(2).tls = nodes.ca.identity("IP:127.0.0.2", -3600, -60);
    nodes.start();
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    nodes.exchange(1, 2);
    CHECK(log.count("without TLS: TLS handshake: the peer's certificate has expired") == 1);
    CHECK(log.count("without TLS: handshake: the peer rejected this node's certificate") == 1);
}

TEST_CASE("transport tls: new connections use a new certificate") {
    Cluster nodes(2);
    const auto identity = std::make_shared<TlsIdentity>(nodes.ca.issue("two", "IP:127.0.0.2"));
    nodes.options_of(2).tls = identity;
    nodes.start();
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    nodes.ca.issue("two", "IP:127.0.0.2", -3600, -60);
    REQUIRE(identity->load().empty());
    nodes.exchange(1, 2);  // on the connections that exist
    LogCapture log;
    nodes.start(1);
    REQUIRE(nodes.run([&] { return log.count("the peer's certificate has expired") > 0; }));
    CHECK(nodes.at(1).recorder.calls == 0);
    nodes.ca.issue("two", "IP:127.0.0.2");
    REQUIRE(identity->load().empty());
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
}

TEST_CASE("transport tls: thousands of unfinished handshakes don't keep members out") {
    Cluster nodes(2);
    nodes.start();
    REQUIRE(nodes.run([&] { return nodes.all_linked(); }));
    const std::string hello = client_hello(nodes.options_of(2).tls);
    const auto begin = steady_clock::now();
    std::deque<tcp::socket> strangers;
    const auto flood = [&](int count) {
        for (int i = 0; i < count; ++i) {
            tcp::socket& socket = strangers.emplace_back(nodes.context);
            socket.connect({net::ip::make_address(host_of(1)), nodes.options_of(1).listen_port});
            if (i % 3 > 0) {  // the others say nothing
                error_code ignored;
                socket.write_some(net::buffer(hello.data(), i % 3 == 1 ? 20 : hello.size()),
                                  ignored);
            }
            if (strangers.size() > 200) {
                strangers.pop_front();
            }
            nodes.context.restart();
            nodes.context.poll();
        }
    };
    flood(3000);
    CHECK(nodes.at(1).recorder.disconnects.empty());
    CHECK(nodes.at(2).recorder.disconnects.empty());
    nodes.exchange(2, 1);
    nodes.start(2);
    CHECK(nodes.run([&] {
        flood(3);
        return nodes.all_linked();
    }));
    MESSAGE("took ", std::chrono::duration_cast<milliseconds>(steady_clock::now() - begin).count());
    nodes.exchange(2, 1);
}
