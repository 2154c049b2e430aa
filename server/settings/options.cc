#include "server/settings/options.h"

#include <algorithm>
#include <type_traits>

#include <CLI/CLI.hpp>
#include <boost/algorithm/string/case_conv.hpp>
#include <nlohmann/json.hpp>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/settings/cli_option.h"
#include "server/settings/quantities.h"

namespace cairn::server {
namespace {

constexpr int limit_max = 1'000'000;  // for the numbers of connections
// The default of etcd's --max-request-bytes.
constexpr std::uint64_t etcd_value_bytes = std::uint64_t{1536} << 10U;

// A host as it stands in a Host header, without the port and a name's last dot.
Expected<std::string> parse_allowed_host(std::string_view text) {
    const bool bracketed = text.size() > 2 && text.starts_with('[') && text.ends_with(']');
    const std::string_view inner = bracketed ? text.substr(1, text.size() - 2) : text;
    Expected<std::string> host = parse_host(inner);
    if (!host || (bracketed && !host->contains(':'))) {
        return parse_error(in_quotes(text) + " is not a host name or IP address without a port");
    }
    if (host->ends_with('.')) {
        host->pop_back();
    }
    const bool ipv6 = host->contains(':');
    return Expected<std::string>(ipv6 ? "[" + *host + "]" : *host);
}

// SCHEME://HOST[:PORT] as RFC 6454 serializes it: lower case, without the scheme's own port.
Expected<std::string> parse_allowed_origin(std::string_view text) {
    const Expected<Endpoint> endpoint = parse_endpoint(text);
    if (!endpoint || !text.contains("://") || text.ends_with('/')) {
        return parse_error(in_quotes(text) + " is not an origin such as https://example.com:8443");
    }
    std::string origin = endpoint->url();
    const std::string_view own_port = endpoint->tls ? ":443" : ":80";
    if (origin.ends_with(own_port)) {
        origin.resize(origin.size() - own_port.size());
    }
    return Expected<std::string>(std::move(origin));
}

Expected<std::string> parse_cluster_name(std::string_view text) {
    constexpr std::size_t cluster_name_bytes_max = 64;
    if (text.empty() || text.size() > cluster_name_bytes_max || printable(text) != text ||
        text.starts_with('-') || text.starts_with(' ') || text.ends_with(' ')) {
        return parse_error(in_quotes(text) +
                           " is not a name of 1 to 64 bytes of printable UTF-8, without a leading "
                           "hyphen or surrounding spaces");
    }
    return Expected<std::string>(std::string(text));
}

auto milliseconds_between(std::uint64_t lowest, std::uint64_t highest) {
    return [=](std::string_view text) -> Expected<int> {
        const Expected<std::uint64_t> ms = parse_milliseconds(text, lowest, highest);
        return ms ? Expected<int>(static_cast<int>(*ms)) : ms.error();
    };
}

Expected<std::optional<std::int64_t>> parse_upgrade_delay(std::string_view text) {
    const Expected<std::int64_t> delay_ns = parse_duration_or_zero(text);
    if (!delay_ns && text != "never") {
        return parse_error(delay_ns.error().text + ", or never");
    }
    return Expected<std::optional<std::int64_t>>(delay_ns ? std::optional(*delay_ns)
                                                          : std::nullopt);
}

template <class Value>
std::string default_text(const Value& value) {
    if constexpr (std::is_arithmetic_v<Value> && !std::is_same_v<Value, bool>) {
        return std::to_string(value);
    } else if constexpr (std::is_same_v<Value, Address>) {
        return value.text();
    } else if constexpr (std::is_same_v<Value, std::string>) {
        return value;
    } else {
        return {};
    }
}

// The help of an option, with its environment variable and its default.
template <class Value>
std::string help(const std::string& text, const std::string& name, const Value& value) {
    const std::string shown = default_text(value);
    return text + "\n[" + environment_name(name) + (shown.empty() ? "" : ", default " + shown) +
           "]";
}

// How the clients of a store depend on an option, which `cairn store move` checks.
enum class Clients : std::uint8_t {
    ignore_it,
    may_need,       // like the next, but a difference only causes a warning
    need_at_least,  // another cluster must have the option too, as high, or with these items
    need_the_same,
};

template <class Value>
nlohmann::ordered_json setting_json(const Value& value) {
    if constexpr (std::is_arithmetic_v<Value> || std::is_same_v<Value, std::vector<std::string>>) {
        return value;
    } else if constexpr (std::is_same_v<Value, std::optional<int>>) {
        return value.value_or(limit_max);  // a limit that isn't set
    } else {
        return value != Value();
    }
}

// Declares options to CLI11, and collects the values that clients depend on.
struct OptionTable {
    template <class Value>
    std::string declare(const std::string& name, const Value& value, Clients clients,
                        const std::string& text) {
        if (clients != Clients::ignore_it) {
            client_settings[name][clients == Clients::need_the_same ? "equals" : "at_least"] =
                setting_json(value);
        }
        if (clients == Clients::may_need) {
            client_settings[name]["optional"] = true;
        }
        return help(text, name, value);
    }
    void begin_group(const char* name) { app.option_defaults()->group(name); }

    CLI::App& app;
    nlohmann::ordered_json client_settings = nlohmann::ordered_json::object();
};

template <class Value, class Parse>
void add(OptionTable& table, const std::string& name, const std::string& type_name, Value& value,
         Parse parse, Clients clients, const std::string& text) {
    const std::string help_text = table.declare(name, value, clients, text);
    if constexpr (std::is_same_v<Value, std::vector<std::string>>) {
        add_list(table.app, "--" + name, type_name, value, parse, help_text);
    } else {
        add_option(table.app, "--" + name, type_name, value, parse, help_text);
    }
}

void add_switch(OptionTable& table, const std::string& name, bool& value, Clients clients,
                const std::string& text) {
    table.app.add_flag("--" + name, value, table.declare(name, value, clients, text));
}

void add_cluster_options(OptionTable& table, ServeOptions& options) {
    table.begin_group("Cluster and addresses");
    add(table, "id", "ID", options.id, parse_node_id, Clients::ignore_it,
        "Id of this node, unique in the cluster");
    add(table, "cluster-name", "NAME", options.cluster_name, parse_cluster_name, Clients::ignore_it,
        "Name that cairn status, cairn whoami and the dashboard show, such\n"
        "as production. Give every node the same one");
    add_option(table.app, "--upgrade-delay", "DURATION", options.upgrade_delay_ns,
               parse_upgrade_delay,
               help("How long all members run a new release before the cluster version\n"
                    "rises, after which you can't go back. Also 0 or never",
                    "upgrade-delay", std::string("24h")));
    add(table, "data-dir", "DIR", options.data_dir, parse_path, Clients::ignore_it,
        "Directory for the log, snapshots and history; created if missing");
    add(
        table, "http", "HOST:PORT", options.http,
        [](std::string_view text) { return parse_address(text, PortZero::allowed); },
        Clients::ignore_it,
        "Address for clients; [::] is all addresses, IPv6 and IPv4, and\n"
        "port 0 picks a free port");
    add(
        table, "raft", "HOST:PORT", options.raft,
        [&options](std::string_view text) {
            options.raft_given = true;
            return parse_address(text, PortZero::allowed);
        },
        Clients::ignore_it,
        "Address for the other nodes. With --initial-cluster, the default\n"
        "is this node's address in that list. A single node can use\n"
        "port 0, which picks a free port");
    add(table, "advertise-http", "HOST:PORT", options.advertise_http, parse_peer_address,
        Clients::ignore_it,
        "HTTP address that the other members and the dashboard use for\n"
        "this node. The default is --http, or if that is a wildcard such\n"
        "as 0.0.0.0, the host of --raft with the port of --http");
    add(
        table, "etcd", "HOST:PORT", options.etcd,
        [](std::string_view text) { return parse_address(text, PortZero::allowed); },
        Clients::need_at_least,
        "Address for clients of the etcd v3 API, gRPC and JSON, such as\n"
        "127.0.0.1:2379. TLS, tokens and limits are those of --http. Off\n"
        "by default");
    add(table, "advertise-etcd", "HOST:PORT", options.advertise_etcd, parse_peer_address,
        Clients::ignore_it,
        "Address of this node in the member list of the etcd API. The\n"
        "default is --etcd, or if that is a wildcard, the host of --raft\n"
        "with the port of --etcd");
    add(table, "advertise-raft", "HOST:PORT", options.advertise_raft, parse_peer_address,
        Clients::ignore_it,
        "Address at which the other nodes reach --raft, if that is a\n"
        "wildcard or behind NAT. The default is this node's address in\n"
        "--initial-cluster, or --raft");
    add(table, "initial-cluster", "LIST", options.initial_cluster, parse_initial_cluster,
        Clients::ignore_it,
        "Ids and Raft addresses of all nodes that start a new cluster,\n"
        "1=HOST:PORT,2=HOST:PORT,…, the same list on every node. The\n"
        "cluster starts when all of them are running and empty. Ignored\n"
        "after the first start. The default is this node alone");
    add(table, "join", "HOST:PORT", options.join, parse_endpoint, Clients::ignore_it,
        "HTTP address of any member of the cluster to join, with https://\n"
        "if it uses TLS; requires --raft. Ignored after the first start.\n"
        "A node that is in --initial-cluster joins only with --rejoin");
    add_switch(table, "rejoin", options.rejoin, Clients::ignore_it,
               "If the data directory is empty or its member was removed, ask the\n"
               "cluster to take this node back under its id");
    add_switch(table, "wait-for-init", options.waits_for_init, Clients::ignore_it,
               "With --rejoin: an empty node joins a cluster, but creates one only\n"
               "when you run cairn init");
}

void add_security_options(OptionTable& table, ServeOptions& options) {
    table.begin_group("Security");
    add(table, "tls-cert", "FILE", options.tls_cert, parse_path, Clients::ignore_it,
        "Certificate for clients (PEM, followed by intermediate ones).\n"
        "--http and --etcd then require TLS. Certificates and keys are\n"
        "reloaded when their files change");
    add(table, "tls-key", "FILE", options.tls_key, parse_path, Clients::ignore_it,
        "Private key of --tls-cert");
    add(table, "client-ca", "FILE", options.client_ca, parse_path, Clients::need_at_least,
        "Certificate of a CA that signs the certificates of clients. One\n"
        "that sends no token gets the rights of the token for its common\n"
        "name (see cairn token create --certificate), or else those of the\n"
        "user with that name");
    add_switch(table, "require-client-cert", options.require_client_cert, Clients::need_the_same,
               "Refuse connections to --http and --etcd that have no certificate\n"
               "of --client-ca, even if they have a token or a password");
    add(table, "peer-cert", "FILE", options.peer_cert, parse_path, Clients::ignore_it,
        "Certificate for connections between members, with the host of\n"
        "--raft. --raft then accepts only members with a certificate of\n"
        "--peer-ca");
    add(table, "peer-key", "FILE", options.peer_key, parse_path, Clients::ignore_it,
        "Private key of --peer-cert");
    add(table, "peer-ca", "FILE", options.peer_ca, parse_path, Clients::ignore_it,
        "Certificate of the CA that signs the certificates of members");
    add(table, "admin-token-file", "FILE", options.admin_token_file, parse_path, Clients::ignore_it,
        "File with the token of an administrator. It is created in the\n"
        "cluster if it doesn't exist; from then on, clients need a token.\n"
        "--join uses it, too");
    add(table, "issuers", "FILE", options.issuers, parse_path, Clients::ignore_it,
        "TOML file with the OpenID Connect issuers whose JWTs and sign-ins\n"
        "the node accepts. It is reloaded when it changes, and on SIGHUP");
    add(table, "audit-log", "FILE", options.audit_log, parse_path, Clients::ignore_it,
        "File for one JSON line per write, administrative request and\n"
        "rejected request. SIGHUP reopens the file");
    add_switch(table, "insecure", options.insecure, Clients::ignore_it,
               "Listen for other machines even without TLS or tokens. With\n"
               "--peer-cert, also accept members that don't use TLS yet");
}

void add_node_options(OptionTable& table, ServeOptions& options) {
    table.begin_group("Timing and storage");
    add(table, "heartbeat-ms", "MS", options.heartbeat_ms, milliseconds_between(10, 60'000),
        Clients::ignore_it, "Interval of the leader's heartbeats, 10 to 60000");
    add(table, "election-timeout-ms", "MS", options.election_timeout_ms,
        milliseconds_between(20, 600'000), Clients::ignore_it,
        "Time without a leader after which a follower starts an election,\n"
        "20 to 600000 and at least twice --heartbeat-ms. Each wait is\n"
        "random, up to twice as long");
    add(table, "snapshot-entries", "N", options.snapshot_entries,
        whole_number<std::uint64_t>(1, 1'000'000'000), Clients::ignore_it,
        "Log entries between two snapshots, 1 to 1000000000");
    add(
        table, "max-value-bytes", "BYTES", options.max_value_bytes,
        [&options](const std::string& text) {
            options.max_value_bytes_given = true;
            return parse_bounded_size(text, 1, std::uint64_t{64} << 20U);
        },
        Clients::need_at_least,
        "Largest value, 1 to 67108864; must be the same on every node.\n"
        "With --etcd, the default is 1572864");
    add(table, "max-data-bytes", "BYTES", options.max_data_bytes, parse_byte_size,
        Clients::ignore_it,
        "Limit for all names and values, such as 500MB or 2GiB. The\n"
        "smallest of all voters counts. The default is up to half of\n"
        "the memory that this process may use");
    add_option(table.app, "--history", "DURATION", options.history_ns, parse_duration_or_zero,
               help("How long past changes stay readable, such as 2h or 7d. 0 writes\n"
                    "none to disk, and serves the last minute from memory",
                    "history", std::string("30d")));
    add(table, "history-bytes", "BYTES", options.history_bytes, parse_byte_size, Clients::ignore_it,
        "Limit for each store's history on disk. The default is\n"
        "4GiB or a tenth of the disk, whichever is less");
    add_switch(table, "lease-reads", options.lease_reads, Clients::need_at_least,
               "Allow reads with consistency=lease, which the leader serves\n"
               "without asking a majority. They rely on the clocks of all nodes.\n"
               "Must be the same on every node");
    add_switch(table, "unsafe-no-fsync", options.unsafe_no_fsync, Clients::ignore_it,
               "Don't wait for the disk. Loses data in a crash; for measurements\n"
               "only");
    table.begin_group("Logging");
    add_choice(table.app, "--log-level", "trace|debug|info|warn|error", options.log_level,
               help("Least severe messages to log", "log-level", options.log_level));
    add_choice(
        table.app, "--log-format", "text|json", options.log_format,
        help("Format of the log (on stderr) and the access log", "log-format", options.log_format));
    add(table, "access-log", "FILE", options.access_log, parse_path, Clients::ignore_it,
        "File for one line per request, or - for standard output. SIGHUP\n"
        "reopens the file");
}

void add_client_options(OptionTable& table, ServeOptions& options) {
    table.begin_group("Browsers and proxies");
    add(table, "allowed-host", "HOST", options.allowed_hosts, parse_allowed_host, Clients::may_need,
        "Additional host name by which clients reach this node, such as\n"
        "that of a proxy. Repeat the option or separate names with commas");
    add(table, "allowed-origin", "ORIGIN", options.allowed_origins, parse_allowed_origin,
        Clients::need_at_least,
        "Origin of a web page that may use this node, such as\n"
        "https://app.example.com. Can be repeated, like --allowed-host");
    add(table, "max-connections-per-address", "N", options.max_connections_per_address,
        whole_number(1, limit_max), Clients::need_at_least,
        "Client connections from one IPv4 address or IPv6 /64, 1 to\n"
        "1000000. By default one token, or without tokens one address,\n"
        "can have 7/8 of --max-connections");
    table.begin_group("Client limits");
    // The help omits the default, so that it is the same on every machine.
    add_option(
        table.app, "--gateway-threads", "N", options.gateway_threads,
        [&options](const std::string& text) {
            options.gateway_threads_given = true;
            return whole_number(0, 64)(text);
        },
        help("Threads for HTTP, 0 to 64. 0 serves HTTP on the Raft thread,\n"
             "which is fastest on one or two cores. The default follows from\n"
             "the cores and the memory that this process may use",
             "gateway-threads", std::string()));
    add(table, "max-connections", "N", options.max_connections, whole_number(1, limit_max),
        Clients::may_need,
        "Client connections, 1 to 1000000. The default is 60000, or less\n"
        "with little memory");
    add(table, "default-timeout-ms", "MS", options.default_timeout_ms,
        milliseconds_between(1, 60'000), Clients::ignore_it,
        "Timeout of requests that don't set one, 1 to 60000");
    add(table, "client-timeout-ms", "MS", options.client_timeout_ms,
        milliseconds_between(100, 600'000), Clients::ignore_it,
        "Time for a client to send a request, 100 to 600000. Other limits\n"
        "follow: twice as long to read a response, 6 times for a silent\n"
        "WebSocket, 7.5 times between two requests");
    add(table, "etcd-progress-interval-ms", "MS", options.etcd_progress_interval_ms,
        milliseconds_between(100, 86'400'000), Clients::ignore_it,
        "Interval of progress messages to quiet etcd watches that set\n"
        "progress_notify, 100 to 86400000");
    add(table, "max-txn-ops", "N", options.max_txn_ops, whole_number(1, 10'000),
        Clients::need_at_least, "Most operations in a transaction of the etcd API, 1 to 10000");
    add(
        table, "max-buffered-bytes", "BYTES", options.max_buffered_bytes,
        [](std::string_view text) {
            return parse_bounded_size(text, 1U << 20U, std::uint64_t{1} << 40U);
        },
        Clients::ignore_it,
        "Memory for large requests in progress and unread responses,\n"
        "1048576 to 1099511627776. Unread messages of streams can use\n"
        "twice as much in addition. By default they share the memory\n"
        "for clients with connections and watches");
}

Expected<> check_security_options(const ServeOptions& options) {
    if (options.tls_cert.empty() != options.tls_key.empty()) {
        return parse_error("--tls-cert and --tls-key: set both or neither");
    }
    if (options.require_client_cert && options.client_ca.empty()) {
        return parse_error("--require-client-cert: set --client-ca, too");
    }
    if (!options.client_ca.empty() && options.tls_cert.empty()) {
        return parse_error("--client-ca: set --tls-cert and --tls-key, too");
    }
    if (options.peer_cert.empty() != options.peer_key.empty() ||
        options.peer_cert.empty() != options.peer_ca.empty()) {
        return parse_error("--peer-cert, --peer-key and --peer-ca: set all three or none");
    }
    return {};
}

Expected<> check_etcd_addresses(const ServeOptions& options) {
    if (options.advertise_etcd && !options.etcd) {
        return parse_error("--advertise-etcd: set --etcd, too, to the address to listen on");
    }
    if (options.advertise_etcd && options.advertise_etcd->is_wildcard()) {
        return parse_error("--advertise-etcd: clients can't connect to " +
                           options.advertise_etcd->text() +
                           "; use a host name or IP address of this node");
    }
    if (options.etcd && options.etcd->port != 0 &&
        (options.etcd == options.http || options.etcd == options.raft)) {
        return parse_error(std::string("--etcd and ") +
                           (options.etcd == options.http ? "--http" : "--raft") + ": both are " +
                           options.etcd->text() + "; use two different ports");
    }
    return {};
}

OptionTable declare_options(CLI::App& app, ServeOptions& options) {
    OptionTable table{app};
    add_cluster_options(table, options);
    add_security_options(table, options);
    add_node_options(table, options);
    add_client_options(table, options);
    return table;
}

}  // namespace

void add_serve_options(CLI::App& app, ServeOptions& options) {
    declare_options(app, options);
}

std::string client_settings_json(ServeOptions options) {
    CLI::App unused;
    return declare_options(unused, options).client_settings.dump();
}

std::string complete_options(ServeOptions& options) {
    if (options.waits_for_init && !options.rejoin) {
        return "--wait-for-init: set --rejoin, too";
    }
    if (options.initial_cluster && (options.rejoin || options.join)) {
        options.seeds = *options.initial_cluster;
        if (!has_member(options.seeds, options.id)) {
            options.initial_cluster.reset();
        }
    }
    if (options.initial_cluster && !options.raft_given) {
        const auto self =
            std::ranges::find(*options.initial_cluster, options.id, &InitialMember::id);
        if (self != options.initial_cluster->end()) {
            options.raft = self->raft;
        }
    }
    if (options.etcd && !options.max_value_bytes_given) {
        options.max_value_bytes = etcd_value_bytes;
    }
    const auto number = [](auto value) { return std::to_string(value); };
    if (options.election_timeout_ms < 2 * options.heartbeat_ms) {
        return "--election-timeout-ms (" + number(options.election_timeout_ms) +
               ") must be at least twice --heartbeat-ms (" + number(options.heartbeat_ms) + ")";
    }
    if (options.initial_cluster && !has_member(*options.initial_cluster, options.id)) {
        return "--id: node " + number(options.id) + " is not in --initial-cluster " +
               in_quotes(initial_cluster_text(*options.initial_cluster), 1000);
    }
    if (options.advertise_raft && !options.raft_given) {
        return "--advertise-raft: set --raft, too, to the address to listen on";
    }
    if (options.advertise_raft && options.advertise_raft->is_wildcard()) {
        return "--advertise-raft: nodes can't connect to " + options.advertise_raft->text() +
               "; use a host name or IP address of this node";
    }
    const bool only_joins = !options.initial_cluster && (options.join || !options.seeds.empty());
    if (only_joins && (!options.raft_given || options.own_raft().is_wildcard())) {
        return std::string(options.join ? "--join" : "--rejoin") +
               ": set --raft, too, to an address at which the members can reach this node" +
               std::string(options.raft_given ? ", or name that with --advertise-raft" : "");
    }
    if (options.advertise_http && options.advertise_http->is_wildcard()) {
        return "--advertise-http: clients can't connect to " + options.advertise_http->text() +
               "; use a host name or IP address of this node";
    }
    if (options.raft.port == 0 &&
        (options.initial_cluster || options.join || options.rejoin || options.advertise_raft)) {
        return "--raft: port 0 is only for a single node, without --initial-cluster, --join, "
               "--rejoin and --advertise-raft; choose a port";
    }
    if (options.http == options.raft && options.http.port != 0) {
        return "--http and --raft: both are " + options.http.text() + "; use two different ports";
    }
    Expected<> checked = check_etcd_addresses(options);
    if (checked) {
        checked = check_security_options(options);
    }
    return checked ? std::string() : checked.error().text;
}

Endpoint ServeOptions::advertised_http(const Address& advertised_raft,
                                       std::uint16_t bound_port) const {
    const Address own{http.is_wildcard() ? advertised_raft.host : http.host, bound_port};
    return {advertise_http.value_or(own), !tls_cert.empty()};
}

Endpoint ServeOptions::advertised_etcd(const Address& advertised_raft,
                                       std::uint16_t bound_port) const {
    const Address own{etcd->is_wildcard() ? advertised_raft.host : etcd->host, bound_port};
    return {advertise_etcd.value_or(own), !tls_cert.empty()};
}

std::string environment_name(std::string_view setting) {
    std::string name = "CAIRN_" + boost::algorithm::to_upper_copy(std::string(setting));
    std::ranges::replace(name, '-', '_');
    return name;
}

int default_gateway_threads(unsigned cores) {
    if (cores <= 2) {
        return 0;
    }
    return static_cast<int>(std::clamp(cores - 3, 1U, 16U));
}

Expected<std::string> parse_path(const std::string& text) {
    if (text.empty()) {
        return parse_error("the path is empty");
    }
    // `--data-dir --http …` lacks a value; nobody wants a directory of that name.
    if (text != "-" && text.starts_with('-')) {
        return parse_error(in_quotes(text) + " looks like another option; write ./" +
                           printable(text) + " if it is a path");
    }
    if (std::ranges::any_of(text, [](unsigned char c) { return c < 0x20 || c == 0x7f; })) {
        return parse_error(in_quotes(text) + " contains a control character");
    }
    return Expected<std::string>(text);
}

Expected<Address> parse_peer_address(std::string_view text) {
    return parse_address(text, PortZero::refused);
}

}  // namespace cairn::server
