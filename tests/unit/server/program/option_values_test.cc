// The values and combinations that the options of `cairn serve` accept, and what follows from them.

#include <map>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "server/settings/options.h"
#include "tests/unit/server/program/serve_arguments.h"

namespace {

using namespace cairn::server;
using serve_arguments::Arguments;
using serve_arguments::refusal;
using serve_arguments::serve;

TEST_CASE("options: what the members are told to reach this node's HTTP by") {
    ServeOptions options;
    options.http = {"10.0.0.1", 0};
    const Address raft{"node-1.example", 7080};
    CHECK(options.advertised_http(raft, 8080).text() == "10.0.0.1:8080");
    for (const char* wildcard : {"0.0.0.0", "::"}) {
        options.http.host = wildcard;
        CHECK(options.advertised_http(raft, 8080).text() == "node-1.example:8080");
    }
    options.advertise_http = Address{"gate.example", 80};
    CHECK(options.advertised_http(raft, 8080).text() == "gate.example:80");
    options.tls_cert = "a.crt";
    CHECK(options.advertised_http(raft, 8080).text() == "https://gate.example:80");
    CHECK(refusal({"--advertise-http", "0.0.0.0:80"}).find("clients can't connect") !=
          std::string::npos);
    CHECK(refusal({"--advertise-http", "gate.example:0"}).find("port") != std::string::npos);
}

TEST_CASE("options: --etcd raises the largest value, and has an address for the member list") {
    ServeOptions options = serve({"--etcd", "0.0.0.0:0"});
    CHECK(options.max_value_bytes == 1536 * 1024);
    CHECK(options.is_exposed());
    const Address raft{"node-1.example", 7080};
    CHECK(options.advertised_etcd(raft, 2379).url() == "http://node-1.example:2379");
    options.advertise_etcd = Address{"gate.example", 80};
    options.tls_cert = "a.crt";
    CHECK(options.advertised_etcd(raft, 2379).url() == "https://gate.example:80");
}

TEST_CASE("a node joins a cluster or founds one, and says where it can be reached") {
    const Arguments join{"--id", "4", "--raft", "10.0.0.4:7080", "--join", "Node-1:8080"};
    const ServeOptions options = serve(join);
    REQUIRE(options.join.has_value());
    CHECK(options.join->text() == "node-1:8080");
    CHECK(serve({"--raft", "a:1"}, {{"CAIRN_JOIN", "https://b:2"}}).join->text() == "https://b:2");
    // All nodes of a cluster can have both options. A listed node looks for its cluster there too.
    Arguments listed = join;
    listed.insert(listed.end(), {"--initial-cluster", "4=10.0.0.4:7080"});
    CHECK(serve(listed).initial_cluster.has_value());
    CHECK(serve(listed).join.has_value());
    Arguments unlisted = join;
    unlisted.insert(unlisted.end(), {"--initial-cluster", "1=10.0.0.1:7080"});
    CHECK(serve(unlisted).join.has_value());
    CHECK_FALSE(serve(unlisted).initial_cluster.has_value());
    CHECK(refusal({"--join", "a:1"}).find("--join: set --raft") == 0);
    CHECK(refusal({"--join", "a:1", "--raft", "0.0.0.0:7080"}).find("--join: set --raft") == 0);
    CHECK(refusal({"--join", "a:0", "--raft", "b:1"}).find("--join: ") == 0);
}

TEST_CASE("certificates come with their keys") {
    const std::string pair = "--tls-cert and --tls-key: set both or neither";
    CHECK(refusal({"--tls-cert", "a.crt"}) == pair);
    CHECK(refusal({"--tls-key", "a.key"}) == pair);
    CHECK(serve({"--tls-cert", "a.crt", "--tls-key", "a.key"}).tls_key == "a.key");
    const Arguments peer{"--peer-cert", "a.crt", "--peer-key", "a.key", "--peer-ca", "ca.crt"};
    CHECK(serve(peer).peer_ca == "ca.crt");
    for (int i = 0; i < 6; i += 2) {
        const Arguments one(peer.begin() + i, peer.begin() + i + 2);
        Arguments two = peer;
        two.erase(two.begin() + i, two.begin() + i + 2);
        for (const Arguments& some : {one, two}) {
            CHECK(refusal(some) == "--peer-cert, --peer-key and --peer-ca: set all three or none");
        }
    }
}

TEST_CASE("numbers have ranges") {
    struct Range {
        std::string name;
        std::string lowest;
        std::string highest;
        std::string too_high;
    };
    for (const Range& range :
         {Range{"id", "1", "9223372036854775808", "9223372036854775809"},
          Range{"snapshot-entries", "1", "1000000000", "1000000001"},
          Range{"max-value-bytes", "1", "67108864", "67108865"},
          Range{"gateway-threads", "0", "64", "65"},
          Range{"max-connections", "1", "1000000", "1000001"},
          Range{"max-connections-per-address", "1", "1000000", "1000001"},
          Range{"client-timeout-ms", "100", "600000", "600001"},
          Range{"max-buffered-bytes", "1048576", "1099511627776", "1099511627777"},
          Range{"default-timeout-ms", "1", "60000", "60001"},
          Range{"election-timeout-ms", "100", "600000", "600001"}}) {
        const std::string flag = "--" + range.name;
        CAPTURE(flag);
        serve({flag, range.lowest});
        serve({flag, range.highest});
        CHECK(refusal({flag, range.too_high}).starts_with(flag + ": \"" + range.too_high + "\""));
        for (const char* text : {"-1", "+1", "1.5", "1e3", "0x10", "ten", "1 ", " 1", "1_000",
                                 "18446744073709551617"}) {
            CHECK(refusal({flag, text}).starts_with(flag + ": \"" + text + "\" is not a"));
        }
        if (range.lowest == "1") {
            CHECK(refusal({flag, "0"}).starts_with(flag));
        }
    }
    CHECK(refusal({"--heartbeat-ms", "9"}) ==
          "--heartbeat-ms: \"9\" is not a whole number from 10 to 60000");
    CHECK(serve({"--heartbeat-ms", "10"}).heartbeat_ms == 10);
}

TEST_CASE("an election waits for two heartbeats at least") {
    CHECK(serve({"--heartbeat-ms", "150"}).heartbeat_ms == 150);
    CHECK(refusal({"--heartbeat-ms", "151"}) ==
          "--election-timeout-ms (300) must be at least twice --heartbeat-ms (151)");
    CHECK(serve({"--heartbeat-ms=60000", "--election-timeout-ms=120000"}).heartbeat_ms == 60000);
    CHECK_FALSE(refusal({"--heartbeat-ms=60000", "--election-timeout-ms=119999"}).empty());
}

TEST_CASE("addresses") {
    CHECK(serve({"--http", "0.0.0.0:0"}).http == Address{"0.0.0.0", 0});
    CHECK(serve({"--raft", "[::]:1"}).raft == Address{"::", 1});
    CHECK(refusal({"--http", "nonsense"}).starts_with("--http: \"nonsense\" is not HOST:PORT"));
    CHECK(serve({"--raft", "127.0.0.1:0", "--http", "127.0.0.1:0"}).raft.port == 0);
    CHECK(refusal({"--raft", "127.0.0.1:0", "--initial-cluster", "1=a:1,2=b:1"})
              .starts_with("--raft: port 0 is only for a single node"));
    CHECK(refusal({}, {{"CAIRN_HTTP", "a:65536"}}) ==
          "CAIRN_HTTP: port \"65536\" is not a number from 0 to 65535");
    CHECK(refusal({"--http", "127.0.0.1:7080"}) ==
          "--http and --raft: both are 127.0.0.1:7080; use two different ports");
}

TEST_CASE("this node is in the list that founds the cluster") {
    const ServeOptions options =
        serve({"--id", "2", "--raft", "0.0.0.0:7080", "--initial-cluster", "2=b:2,1=a:1"});
    CHECK(initial_cluster_text(options.founders()) == "1=a:1,2=b:2");
    CHECK(options.raft.text() == "0.0.0.0:7080");
    CHECK(refusal({"--id", "3", "--initial-cluster", "1=a:1,2=b:2"}) ==
          "--id: node 3 is not in --initial-cluster \"1=a:1,2=b:2\"");
    CHECK(refusal({"--initial-cluster", "1=a:1,1=b:1"}) ==
          "--initial-cluster: id 1 is in the list twice");
    CHECK(refusal({"--initial-cluster", "1=a"}).starts_with("--initial-cluster: "));
}

TEST_CASE("who founds a cluster alone, and where it listens") {
    CHECK(initial_cluster_text(serve({"--id", "7", "--raft", "n:1"}).founders()) == "7=n:1");
    CHECK_FALSE(serve({"--id", "7"}).initial_cluster);
    CHECK(serve({"--id", "2", "--initial-cluster", "1=a:1,2=b:2"}).raft == Address{"b", 2});
}

TEST_CASE("allowed hosts") {
    const ServeOptions options = serve(
        {"--allowed-host", "A.example., b", "--allowed-host", "[0::1]", "--allowed-host=::2"});
    CHECK(options.allowed_hosts == std::vector<std::string>{"a.example", "b", "[::1]", "[::2]"});
    for (const char* text : {"a:80", "http://a", "*", "[a]", "[a,b]", "[]", "a b"}) {
        CAPTURE(text);
        CHECK(refusal({"--allowed-host", text}).starts_with("--allowed-host: "));
    }
}

TEST_CASE("allowed origins are as browsers send them") {
    const ServeOptions options =
        serve({"--allowed-origin", "HTTPS://App.Example,http://localhost:3000,https://a:443",
               "--allowed-origin",
               "http://a:80,http://[0::1],http://[::1]:443,http://a:443,http://a:8080"});
    CHECK(options.allowed_origins ==
          std::vector<std::string>{"https://app.example", "http://localhost:3000", "https://a",
                                   "http://a", "http://[::1]", "http://[::1]:443", "http://a:443",
                                   "http://a:8080"});
    for (const char* text :
         {"*", "null", "a", "a:1", "ftp://a", "https://", "https://a/", "https://a/b",
          "https://a?x", "https://u@a", "https://a:0", "https://a:", "https://::1"}) {
        CAPTURE(text);
        CHECK(refusal({"--allowed-origin", text}).starts_with("--allowed-origin: "));
    }
}

TEST_CASE("yes and no") {
    CHECK(serve({"--unsafe-no-fsync"}).unsafe_no_fsync);
    for (const char* text : {"true", "1"}) {
        CHECK(serve({std::string("--unsafe-no-fsync=") + text}).unsafe_no_fsync);
        CHECK(serve({}, {{"CAIRN_UNSAFE_NO_FSYNC", text}}).unsafe_no_fsync);
    }
    for (const char* text : {"false", "0"}) {
        CHECK_FALSE(serve({std::string("--unsafe-no-fsync=") + text}).unsafe_no_fsync);
        CHECK_FALSE(serve({}, {{"CAIRN_UNSAFE_NO_FSYNC", text}}).unsafe_no_fsync);
    }
    CHECK(refusal({}, {{"CAIRN_UNSAFE_NO_FSYNC", "maybe"}}) ==
          "CAIRN_UNSAFE_NO_FSYNC: \"maybe\" is not true or false");
    CHECK(refusal({"--unsafe-no-fsync=maybe"}).find("--unsafe-no-fsync") != std::string::npos);
}

TEST_CASE("logs") {
    CHECK(serve({"--access-log", "-"}).access_log == "-");
    CHECK(refusal({"--access-log=--log-level"}) ==
          "--access-log: \"--log-level\" looks like another option; write ./--log-level if it is a "
          "path");
    CHECK(refusal({"--access-log", "a\nb"}) ==
          "--access-log: \"a\\nb\" contains a control character");
    CHECK(serve({"--log-level=error"}).log_level == "error");
    CHECK(refusal({"--log-level", "loud"}) ==
          "--log-level: \"loud\" is not one of trace, debug, info, warn, error");
    CHECK(refusal({"--log-format", "xml"}) == "--log-format: \"xml\" is not one of text, json");
}

TEST_CASE("threads for HTTP by the number of cores") {
    const std::map<unsigned, unsigned> threads{{0, 0}, {1, 0}, {2, 0},   {3, 1},
                                               {4, 1}, {8, 5}, {19, 16}, {256, 16}};
    for (const auto& [cores, expected] : threads) {
        CHECK(default_gateway_threads(cores) == expected);
    }
    CHECK(serve({}, {}, 8).gateway_threads == 5);
    CHECK(serve({"--gateway-threads", "0"}, {}, 8).gateway_threads == 0);
}

}  // namespace
