// The options of `cairn serve`: defaults, ranges and names.
//
// For the main thread, before others start. An option that is accepted here may still fail at
// start: nothing is resolved, opened or created.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/address.h"
#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/settings/initial_cluster.h"

namespace CLI {
class App;
}  // namespace CLI

namespace cairn::server {

struct ServeOptions {
    std::uint64_t id = 1;
    std::string cluster_name;  // empty: none
    std::string data_dir = "./cairn-data";
    Address http{"127.0.0.1", 8080};  // port 0: any free one
    Address raft{"127.0.0.1", 7080};
    bool is_raft_port_picked = false;               // --raft had port 0
    bool raft_given = false;                        // otherwise an existing data directory decides
    std::optional<Address> advertise_http;          // none: see advertised_http()
    std::optional<Address> advertise_raft;          // none: the list of members, or `raft`
    std::optional<InitialCluster> initial_cluster;  // contains id; none: this node alone
    std::optional<Endpoint> join;                   // HTTP address of a member
    std::optional<Address> etcd;                    // none: no etcd API; port 0: any free one
    std::optional<Address> advertise_etcd;          // none: see advertised_etcd()
    bool rejoin = false;
    bool waits_for_init = false;
    // No option sets these two; see join_request.h.
    bool stays_learner = false;
    bool rejoins_only_at_start = false;  // once it is a member, the node acts as without `rejoin`
    InitialCluster seeds;  // with `rejoin` or `join`: --initial-cluster, also if it lacks this node

    // PEM files. Either all of a group are set or none.
    std::string tls_cert;
    std::string tls_key;
    std::string peer_cert;
    std::string peer_key;
    std::string peer_ca;
    std::string client_ca;  // a PEM file, only with tls_cert; empty: none
    bool require_client_cert = false;
    std::string admin_token_file;  // see read_token_file(); empty: none
    std::string issuers;           // a TOML file; empty: none
    std::string audit_log;         // a file; empty: none
    bool insecure = false;

    int heartbeat_ms = 50;
    int election_timeout_ms = 300;  // at least 2 * heartbeat_ms
    std::uint64_t snapshot_entries = 200000;
    std::uint64_t max_value_bytes = std::uint64_t{1} << 20U;
    bool max_value_bytes_given = false;           // otherwise --etcd raises it
    std::optional<std::uint64_t> max_data_bytes;  // none: what fits into the memory
    // nullopt: never
    std::optional<std::int64_t> upgrade_delay_ns = std::int64_t{24} * 3600 * 1'000'000'000;
    std::int64_t history_ns = std::int64_t{30} * 86'400 * 1'000'000'000;  // 0: nothing on disk
    std::optional<std::uint64_t> history_bytes;  // none: by the size of the disk
    bool lease_reads = false;
    bool unsafe_no_fsync = false;

    std::string log_level = "info";
    std::string log_format = "text";
    std::string access_log;  // a file, "-" for standard output; empty: none

    // In addition to the addresses of this node; lower case, IPv6 in brackets, without port.
    std::vector<std::string> allowed_hosts;
    // As browsers send them: "https://app.example.com", "http://localhost:3000".
    std::vector<std::string> allowed_origins;

    int gateway_threads = 0;                         // 0: HTTP is served on the Raft thread
    bool gateway_threads_given = false;              // otherwise little memory allows fewer
    std::optional<int> max_connections;              // none: what fits into the memory
    std::optional<int> max_connections_per_address;  // none: see Seat
    int default_timeout_ms = 5000;
    int client_timeout_ms = 10000;
    int etcd_progress_interval_ms = 9000;
    int max_txn_ops = 128;
    std::optional<std::uint64_t> max_buffered_bytes;  // none: what fits into the memory

    std::vector<std::string> warnings;  // about the environment, for the log

    // The Raft address of this node, unless a list of members has it.
    Address own_raft() const { return advertise_raft.value_or(raft); }
    // The members of a new cluster.
    InitialCluster founders() const {
        return initial_cluster.value_or(InitialCluster{{id, own_raft()}});
    }
    // The HTTP address that members are told. On a wildcard address it is the host of the Raft
    // address; `bound_port` is the port that `http` got.
    Endpoint advertised_http(const Address& advertised_raft, std::uint16_t bound_port) const;
    // The same for `etcd`, which is set.
    Endpoint advertised_etcd(const Address& advertised_raft, std::uint16_t bound_port) const;
    // Whether other machines can reach an address for clients.
    bool is_exposed() const { return !http.is_loopback() || (etcd && !etcd->is_loopback()); }

    friend bool operator==(const ServeOptions&, const ServeOptions&) = default;
};

// Declares all options to CLI11, which writes them to `options` while it parses. The values in
// `options` are the defaults that the help shows.
void add_serve_options(CLI::App& app, ServeOptions& options);

// Returns the options that clients depend on, for "client_settings" of GET /v1/cluster.
std::string client_settings_json(ServeOptions options);

// Checks the options together and sets those that follow from others. Returns what is wrong, or an
// empty string.
std::string complete_options(ServeOptions& options);

// CAIRN_DATA_DIR for data-dir.
std::string environment_name(std::string_view option);

// The default of --gateway-threads: none on one or two cores, otherwise the cores that the Raft
// thread, the disk thread and the system leave, at most 16.
int default_gateway_threads(unsigned cores);

// A path that isn't empty, has no control characters and doesn't look like another option.
ParseResult<std::string> parse_path(const std::string& text);

// An address that others can connect to: port 0 is refused.
ParseResult<Address> parse_peer_address(std::string_view text);

}  // namespace cairn::server
