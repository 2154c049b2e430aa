// What people know from other programs, and Cairn's words for it. Only hints use these tables.
#pragma once

#include <string_view>

namespace cairn::server {

struct Habit {
    std::string_view typed;  // alternatives, separated by |
    std::string_view meant;
};

// The first words of a command line. The first match counts, and is replaced again if it can be.
inline constexpr Habit command_habits[] = {
    {"kv|config|cluster|acl|operator raft", ""},
    {"member|nodes|node|peers|list-peers", "members"},
    {"members rm|members del|members delete", "members remove"},
    {"members ls", "members list"},
    {"remove-peer", "members remove"},
    {"move-leader|transfer-leader", "members lead"},
    {"tokens", "token"},
    {"token ls", "token list"},
    {"token add|token new", "token create"},
    {"token rm|token del|token delete|token remove", "token revoke"},
    {"snapshot save", "backup"},
    {"snapshot restore", "restore"},
    {"snapshot status|snapshot inspect", "verify"},
    {"endpoint health|endpoint status|health|ping|info|cluster-info|ps", "status"},
    {"keys|scan", "list --keys-only"},
    {"dir|tree", "list"},
    {"cat|show|read|describe|inspect|mget", "get"},
    {"write", "set"},
    {"create|add|setnx", "set --create"},
    {"remove|unset|unlink", "delete"},
    {"subscribe|psubscribe|tail|monitor", "watch"},
    {"log", "history"},
    {"du|dbsize", "usage"},
    {"server|agent|start|up|daemon", "serve"},
};

// Commands that Cairn has none for, and what to do instead.
inline constexpr Habit command_advice[] = {
    {"lease|expire|session",
     "a value expires if you set it with --ttl, as in cairn set NAME VALUE --ttl 30s"},
    {"ttl", "cairn list NAME shows when a value expires"},
    {"user|role|auth|policy", "Cairn has access tokens instead; see cairn token create --help"},
    {"mset", "cairn txn sets several values at once"},
    {"exists", "cairn get NAME exits with status 3 if there is no such value"},
    {"login", "put the token into CAIRN_TOKEN, or use --token-file"},
    {"compact|compaction|defrag|alarm",
     "Cairn needs no such maintenance; cairn usage shows what takes space"},
    {"init|bootstrap", "cairn serve creates its data directory when it first starts"},
};

// Options, without their dashes. The first one counts that the command has.
inline constexpr Habit option_habits[] = {
    {"endpoints|addr|address|http-addr|server|host|url|s|H|u", "endpoint"},
    {"cacert|ca-file|ca-cert|certificate-authority|tlscacert", "ca"},
    {"cert|cert-file|tlscert", "client-cert"},
    {"key|key-file|tlskey", "client-key"},
    {"command-timeout|dial-timeout|request-timeout", "timeout"},
    {"keys", "keys-only"},
    {"f|from-file", "file"},
    {"expire|expires|ex", "ttl"},
    {"nx", "create"},
    {"ignore-lease|keepttl", "keep-expiry"},
    {"modify-index|prev-index", "index"},
    {"n", "limit"},
    {"n|limit", "count"},
    {"y|force", "yes"},
    {"port|p|listen|addr|address|listen-client-urls", "http"},
    {"listen-peer-urls", "raft"},
    {"advertise-client-urls", "advertise-http"},
    {"initial-advertise-peer-urls", "advertise-raft"},
    {"dir|data|d", "data-dir"},
    {"config-file|c", "config"},
    {"cert|cert-file", "tls-cert"},
    {"key|key-file", "tls-key"},
    {"node-id", "id"},
    {"retry-join", "join"},
};

// Commands and options that destroy data. A hint shows them only with --dry-run.
inline constexpr std::string_view destructive_commands =
    "delete|remove|revoke|recover|undo|revert|forget";
inline constexpr std::string_view destructive_options = "prune|replace|renew|restore";
// Commands that change nothing. A hint shows the whole line for a typo of these only.
inline constexpr std::string_view reading_commands =
    "get|list|usage|history|changes|watch|events|status|members|token|verify|dump|completion";

// Options that mean all names with a prefix.
inline constexpr std::string_view recursive_options = "prefix|recursive|recurse|r|R|rf";
// Options whose value "json" means --json.
inline constexpr std::string_view format_options = "w|write-out|o|output|format";
// Options that ask for what Cairn does anyway.
inline constexpr std::string_view needless_options = "print-value-only|raw|dev";
// Options with a secret, which no message repeats.
inline constexpr std::string_view secret_options = "token|user|password|pass|a";

}  // namespace cairn::server
