#include <utility>

#include <CLI/CLI.hpp>

#include "fsm/text.h"
#include "fsm/tokens.h"
#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/common_flags.h"
#include "server/settings/cli_option.h"
#include "server/settings/initial_cluster.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

using server::add_option;
using server::in_quotes;
using server::parse_error;
using server::ParseResult;

ParseResult<std::string> parse_member_id(const std::string& text) {
    const ParseResult<std::uint64_t> id = server::parse_node_id(text);
    return id ? ParseResult<std::string>(std::to_string(*id)) : id.error();
}

ParseResult<std::string> parse_member_address(const std::string& text) {
    const auto address = server::parse_address(text, server::PortZero::refused);
    return address ? ParseResult<std::string>(address->text()) : address.error();
}

ParseResult<std::string> parse_token_name(const std::string& text) {
    if (text.size() > fsm::token_name_bytes_max || !fsm::valid_name(text)) {
        return parse_error(in_quotes(text) +
                           " is not a valid name; use 1 to 100 bytes of UTF-8 without control "
                           "characters");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_common_name(const std::string& text) {
    if (text.empty() || text.size() > fsm::token_certificate_bytes_max ||
        !fsm::is_valid_utf8(text)) {
        return parse_error(in_quotes(text) + " is not a common name; use 1 to 256 bytes of UTF-8");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_token_id(const std::string& text) {
    if (text.size() != 16 || text.find_first_not_of("0123456789abcdef") != std::string::npos) {
        return parse_error(
            in_quotes(text) +
            " is not the id of a token, 16 hexadecimal digits; see cairn token list");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::int64_t> parse_keep_ns(const std::string& text) {
    const std::optional<std::int64_t> keep_ns = server::parse_duration(text);
    if (!keep_ns) {
        return parse_error(in_quotes(text) + " is not a duration such as 7d");
    }
    return ParseResult<std::int64_t>(*keep_ns);
}

void add_backup(CLI::App& app, Options& options) {
    CLI::App& backup =
        *add(Verb::backup, app, "backup", "Download a backup of the cluster", options)
             .group("Cluster");
    add_option(backup, "FILE", "", options.output, server::parse_path,
               "File for cairn restore; replaced if it exists. The backup is streamed\nto a pipe, "
               "a device, or - for standard output. With --follow, a directory")
        .required();
    backup.footer(
        "Without --store, each store but the default one goes to FILE.stores/NAME.backup.\n\n" +
        std::string(exit_statuses));
    add_read(backup, options);
    add_option(backup, "--from-etcd", "URL", options.from_etcd, server::parse_endpoint,
               "Make the backup from the keys and leases of this etcd, to move to\n"
               "Cairn. Uses --ca, --client-cert, --client-key and\nETCDCTL_USER=NAME:PASSWORD");
    backup
        .add_flag("--follow", options.follows,
                  "Keep saving all changes in the directory until stopped, so that\n"
                  "cairn restore can return to any moment")
        ->excludes("--from-etcd", "--consistency", "--min-index", "--curl");
    // For a DURATION without a unit, the error would suggest seconds.
    add_option(backup, "--keep", "AGE", options.keep_ns, parse_keep_ns,
               "Delete the files that only older moments need, such as 7d\n[default keep all]")
        .needs("--follow");
}

void add_cluster(CLI::App& app, Options& options) {
    add(Verb::status, app, "status", "Show the leader and the state of each member", options)
        .group("Cluster");
    add(Verb::top, app, "top", "Show the busiest clients and names of all nodes", options)
        .group("Cluster")
        ->add_flag("--once", options.once, "Print them once, instead of every 2 seconds");
    CLI::App& members = add(Verb::members, app, "members", "List, add or remove members", options);
    members.group("Cluster")->require_subcommand(0, 1);
    add(Verb::members, members, "list", "List the members; the default", options);
    CLI::App& added = add(Verb::add_member, members, "add", "Add a member", options);
    CLI::App& removed = add(Verb::remove_member, members, "remove", "Remove a member", options);
    CLI::App& lead = add(Verb::lead, members, "lead", "Move leadership to a member", options);
    for (CLI::App* command : {&added, &removed, &lead}) {
        add_option(*command, "ID", "", options.member_id, parse_member_id, "Id of the member")
            .required();
    }
    add_option(added, "ADDRESS", "", options.member_address, parse_member_address,
               "Raft address of the member, HOST:PORT")
        .required();
    added.add_flag("--learner", options.learner, "Never give it a vote");
}

void add_tokens(CLI::App& app, Options& options) {
    CLI::App& tokens =
        *app.add_subcommand("token", "Create, list or revoke access tokens")->group("Cluster");
    tokens.require_subcommand(1);
    CLI::App& create = add(Verb::create_token, tokens, "create",
                           "Create an access token and print it, this once", options);
    create.footer(
        "The first token must be an administrator's; from then on, clients need a token:\n"
        "  cairn token create admin --admin > admin.token\n"
        "A new file that takes the token is made private.\n\n" +
        std::string(exit_statuses));
    add_option(create, "TOKEN-NAME", "", options.token_name, parse_token_name,
               "For people, such as the name of its user")
        .required();
    add_repeated(create, "--read", "PREFIX", options.readable,
                 "Allow reading names that start with PREFIX; '' allows all.\nCan be repeated");
    add_repeated(create, "--write", "PREFIX", options.writable,
                 "Also allow changing them, as above");
    add_option(create, "--max-bytes", "SIZE", options.max_bytes, server::parse_byte_size,
               "Don't let the token grow the data under each --write prefix beyond\n"
               "this size, such as 50MB\n[default no limit]")
        .needs("--write");
    create.add_flag("--backup", options.backup,
                    "Allow downloading backups, which contain all values");
    create.add_flag("--admin", options.admin, "Allow everything, including members and tokens");
    add_option(create, "--certificate", "COMMON_NAME", options.common_name, parse_common_name,
               "Also give its rights to client certificates with this common name,\n"
               "on nodes with --client-ca");
    add_option(create, "--ttl", "DURATION", options.ttl, parse_ttl,
               "Expire the token after this time, such as 12h or 90d\n[default never]");
    add(Verb::list_tokens, tokens, "list", "List the access tokens, without their secrets",
        options);
    CLI::App& revoke = add(Verb::revoke_token, tokens, "revoke", "Revoke an access token", options);
    add_option(revoke, "ID", "", options.token_id, parse_token_id, "Id of the token, from the list")
        .required();
}

ParseResult<std::uint64_t> parse_store_quota(const std::string& text) {
    return text == "none" ? ParseResult<std::uint64_t>(0) : server::parse_byte_size(text);
}

void add_store_restore(CLI::App& restore, Options& options) {
    CLI::Option& file = add_option(restore, "FILE", "", options.backup_file, server::parse_path,
                                   "Backup file of any store or cluster, or directory of cairn "
                                   "backup\n--follow; - is standard input");
    CLI::Option& to = add_moment(restore, "--to", options.at, options,
                                 "For a directory: an index, a time such as 14:05, or a duration "
                                 "ago\nsuch as 10m\n[default the newest]");
    restore.add_flag("--replace", options.replace,
                     "Replace the store if it exists. It keeps its tokens and its quota");
    CLI::Option* const keep = restore.add_flag("--keep-tokens", options.keep_tokens,
                                               "Give the store the access tokens of the backup");
    add_option(restore, "--from-etcd", "URL", options.from_etcd, server::parse_endpoint,
               "Copy the keys and leases of this etcd instead. Uses --ca,\n"
               "--client-cert, --client-key and ETCDCTL_USER=NAME:PASSWORD")
        .excludes(&file)
        ->excludes(&to)
        ->excludes(keep);
}

void add_stores(CLI::App& app, Options& options) {
    CLI::App& stores =
        *app.add_subcommand("store", "Create, list, change, delete or restore stores")
             ->group("Cluster");
    stores.require_subcommand(1);
    CLI::App& create = add(Verb::create_store, stores, "create", "Create an empty store", options);
    add(Verb::list_stores, stores, "list", "List the stores with their leaders and sizes", options);
    CLI::App& update =
        add(Verb::update_store, stores, "update", "Change the quota of a store", options);
    CLI::App& remove = add(Verb::delete_store, stores, "delete",
                           "Delete a store with its values and tokens", options);
    CLI::App& restore = add(Verb::restore_store, stores, "restore",
                            "Create or replace a store from a backup", options);
    for (CLI::App* command : {&create, &update, &remove, &restore}) {
        add_option(*command, "STORE-NAME", "", options.managed_store, parse_store_name,
                   "Name of the store")
            .required();
    }
    for (CLI::App* command : {&create, &restore}) {
        add_option(*command, "--max-bytes", "SIZE", options.max_bytes, server::parse_byte_size,
                   "Quota for the data of the store, such as 50MB\n[default only the limit of the "
                   "cluster]");
    }
    add_option(update, "--max-bytes", "SIZE", options.max_bytes, parse_store_quota,
               "Quota for the data of the store, such as 50MB, or none")
        .required();
    remove.add_flag("--force", options.force, "Delete it even if it has values");
    add_store_restore(restore, options);
}

}  // namespace

void add_cluster_commands(CLI::App& app, Options& options) {
    add_backup(app, options);
    add_cluster(app, options);
    add_tokens(app, options);
    add_stores(app, options);
}

}  // namespace cairn::client
