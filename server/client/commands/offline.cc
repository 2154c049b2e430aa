// The tools that need no running cluster. Their work is in server/tools.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/stores/catalog.h"
#include "server/base/clock.h"
#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/client/commands/command.h"
#include "server/client/commands/offline_command.h"
#include "server/settings/operand_list.h"
#include "server/settings/options.h"
#include "server/settings/settings_file.h"
#include "server/tools/certs.h"
#include "server/tools/convert_command.h"
#include "server/tools/dump.h"
#include "server/tools/recover.h"
#include "server/tools/restore_command.h"
#include "server/tools/restore_source.h"
#include "server/tools/tool_output.h"
#include "server/tools/verify_command.h"

namespace cairn::client {
namespace {

server::Expected<server::Moment> parse_restored_moment(const std::string& text) {
    const auto local = server::parse_local_moment(text, server::system_clock().utc_ns());
    if (!local) {
        return server::parse_error(server::in_quotes(text) + ": " + local.error().text);
    }
    const std::optional<server::Moment>& moment = *local;
    if (!moment) {
        return server::parse_error(
            server::in_quotes(text) +
            " is not an index, a time such as 14:05, or a duration such as 10m");
    }
    return server::Expected<server::Moment>(*moment);
}

server::Expected<std::string> parse_skipped_store(const std::string& text) {
    return checked_text(text, fsm::is_store_name(text) && text != fsm::default_store_name,
                        "the name of a store other than default");
}

server::Expected<std::string> parse_converted_store(const std::string& text) {
    return checked_text(text, fsm::is_store_name(text), "the name of a store");
}

// "node-1,10.0.0.1": all names of one server.
std::vector<std::string> parse_certificate_hosts(const std::string& text) {
    std::vector<std::string> hosts;
    for (const std::string& part : CLI::detail::split(text, ',')) {
        if (server::parse_endpoint(part.substr(part.find('=') + 1))) {
            throw CLI::ValidationError(
                "HOST", server::in_quotes(part) +
                            " is more than a host; a certificate is valid for all "
                            "ports, which you choose with --http and --raft of cairn serve");
        }
        // An IPv6 address as in a URL.
        const bool has_brackets = part.starts_with('[') && part.ends_with(']');
        std::string host = server::parse_or_throw(
            "HOST", server::parse_host, has_brackets ? part.substr(1, part.size() - 2) : part);
        if (host.ends_with('.')) {
            host.pop_back();  // certificates have no final dot
        }
        if (server::Address{host, 0}.is_wildcard()) {
            throw CLI::ValidationError("HOST", host + " is not the address of a server");
        }
        hosts.push_back(std::move(host));
    }
    return hosts;
}

void add_data_dir(CLI::App& app, std::string& data_dir) {
    add_option(app, "--data-dir", "DIR", data_dir, server::parse_path,
               "Data directory\n[CAIRN_DATA_DIR, default ./cairn-data]");
}

void add_in_doubt(CLI::App& app, server::InDoubt& in_doubt) {
    add_option(app, "--in-doubt", "earlier|later", in_doubt, server::parse_in_doubt,
               "Which moment to take if a wrong clock gives --to two meanings\n[default refuse it]")
        .needs("--to");
}

class VerifyCommand final : public OfflineCommand<server::VerifyOptions> {
 public:
    void declare(CLI::App& app) override {
        add_data_dir(app, options_.data_dir);
        app.footer(
            "For a data directory, stop its node first.\nExit status: 0 intact, 1 corrupt, 2 not "
            "checked.");
        add_option(app, "FILE", "", options_.file, server::parse_path,
                   "Backup file, directory with one store or all, or snapshot of etcd,\n"
                   "to check instead of the data directory; - is standard input, and\n"
                   "REMOTE:PATH is read with rclone");
        app.add_flag("--quick", options_.is_quick,
                     "For a directory: check only the files that a restore of the newest\n"
                     "moment reads");
        add_option(app, "--to", "MOMENT", options_.to, parse_restored_moment,
                   "Like --quick, for this moment of cairn restore");
        add_in_doubt(app, options_.in_doubt);
        server::add_list(app, "--skip-store", "NAME", options_.skipped_stores, parse_skipped_store,
                         "Like --quick, without this store; can be repeated");
        app.add_flag("--json", options_.json, "Print JSON");
    }

    int execute() override { return server::exit_status_of(server::run_verify(options_)); }

 private:
    void check(const CLI::App& app) override {
        reject_if(!options_.file.empty() && app.count("--data-dir") > 0,
                  "FILE and --data-dir: give only one");
    }
};

class DumpCommand final : public OfflineCommand<server::DumpOptions> {
 public:
    void declare(CLI::App& app) override {
        add_data_dir(app, options_.data_dir);
        app.footer(
            "Stop the node first. Exit status: 0 shown, 1 corrupt (the readable part is shown),\n"
            "2 not read.");
        const auto number = server::whole_number<std::uint64_t>(0, UINT64_MAX);
        CLI::Option& from = add_option(app, "--from", "INDEX", options_.from, number,
                                       "Show only log entries, from this index on");
        CLI::Option& to = add_option(app, "--to", "INDEX", options_.to, number,
                                     "Show only log entries, up to this index");
        add_option(app, "--limit", "N", options_.limit, number,
                   "Maximum number of records or values");
        app.add_flag("--snapshot", options_.snapshot,
                     "Show the newest snapshot of each store instead of the log")
            ->excludes(&from)
            ->excludes(&to);
        app.add_flag(
            "--values", options_.values,
            "Show the beginning of each value, not only its size, and the\ncomments in the log");
        app.add_flag("--json", options_.json, "Print JSON, one object per line");
    }

    int execute() override { return server::exit_status_of(server::run_dump(options_)); }

 private:
    void check(const CLI::App& /*app*/) override {
        reject_if(options_.from > options_.to, "--from: must be at most --to");
    }
};

class RecoverCommand final : public OfflineCommand<server::RecoverOptions> {
 public:
    void declare(CLI::App& app) override {
        add_data_dir(app, options_.data_dir);
        app.footer(
            "Stop the node first. Without --yes, this only prints what would happen.\n"
            "The old data is kept in DIR/before-recovery-N.\n"
            "Exit status: 0 done, 1 the data is corrupt, 2 not done.");
        add_option(app, "--raft", "HOST:PORT", options_.raft, server::parse_peer_address,
                   "Address for the other nodes, if it has changed");
        app.add_flag("--yes", options_.confirmed, "Do it");
    }

    int execute() override { return server::exit_status_of(server::run_recover(options_)); }
};

class RestoreCommand final : public OfflineCommand<server::RestoreOptions> {
 public:
    void declare(CLI::App& app) override {
        add_data_dir(app, options_.data_dir);
        app.footer(
            "The data directory must have no node's data. If interrupted, run it again.\n"
            "Restore one node with --config, and run this command with --join on the others.\n"
            "Or restore the same file with the same options on each node before you start any.\n"
            "A backup with tokens or users needs --keep-tokens or --drop-tokens.\n"
            "Exit status: 0 done, 1 the backup is corrupt or has a hole, 2 not done.");
        add_option(app, "FILE", "", options_.file, server::parse_path,
                   "Backup file, directory with one store or all, or snapshot of etcd;\n"
                   "- is standard input, and REMOTE:PATH is read with rclone");
        add_option(app, "--config", "FILE", config_, server::parse_path,
                   "The node's settings file. It gives the data directory, the id and\n"
                   "the address, and the node then starts with it unchanged");
        add_option(app, "--to", "MOMENT", options_.to, parse_restored_moment,
                   "For a directory: an index, a time such as 14:05 or\n"
                   "'2026-12-26 14:05', or a duration ago such as 10m. A backup of\nseveral stores "
                   "takes no index\n[default the newest]");
        add_in_doubt(app, options_.in_doubt);
        server::add_list(app, "--skip-store", "NAME", options_.skipped_stores, parse_skipped_store,
                         "Leave this store out of a backup of all stores; can be repeated");
        add_option(app, "--prefix", "TEXT", options_.prefix, server::parse_key_prefix,
                   "For a snapshot of etcd: only the keys that start with this, and\ntheir leases");
        add_option(app, "--id", "ID", options_.id, server::parse_node_id,
                   "Id of this node\n[default 1]");
        CLI::Option& raft =
            add_option(app, "--raft", "HOST:PORT", raft_, server::parse_peer_address,
                       "Address for the other nodes, if this node starts alone\n"
                       "[default 127.0.0.1:7080]");
        add_option(app, "--initial-cluster", "LIST", options_.founders,
                   server::parse_initial_cluster,
                   "Ids and Raft addresses of all nodes of the new cluster,\n"
                   "1=HOST:PORT,2=HOST:PORT,…")
            .excludes(&raft)
            ->excludes("--config");
        app.add_flag("--keep-tokens", options_.keep_tokens,
                     "Keep the access tokens, users and roles of the backup, including\n"
                     "any that were revoked later");
        app.add_flag("--drop-tokens", options_.drop_tokens,
                     "Leave them out. Anybody can then use the cluster, unless its\n"
                     "nodes have --admin-token-file")
            ->excludes("--keep-tokens");
        add_option(app, "--join", "URL", options_.join, server::parse_endpoint,
                   "In place of FILE: the node's next start joins the restored node at\n"
                   "this URL under its old id, and never creates a cluster")
            .excludes("FILE", "--to", "--skip-store", "--prefix", "--initial-cluster",
                      "--keep-tokens", "--drop-tokens");
        app.add_flag("--learner", options_.stays_learner,
                     "With --join: the node never becomes a voter of the restored cluster.\n"
                     "If it is a voter already, remove that member first")
            ->needs("--join");
    }

    int execute() override { return server::exit_status_of(server::run_restore(options_)); }

 private:
    // Flags override the file, as they do for the node.
    void read_config(const CLI::App& app) {
        const std::string source = "config file " + server::in_quotes(config_, 1000);
        server::ServeOptions node;
        CLI::App serve;
        server::add_serve_options(serve, node);
        server::read_variables(serve, server::process_environment());
        for (const auto& [name, texts, place] :
             server::parse_or_throw(source, server::read_settings_file, config_)) {
            if (CLI::Option* const option = serve.get_option_no_throw("--" + name)) {
                server::set_option(*option, texts, fmt::format("{}: {}: {}", source, place, name));
            } else if (const std::string meant = server::nearest_word(
                           name, {"id", "data-dir", "raft", "advertise-raft", "initial-cluster"});
                       !meant.empty()) {
                throw CLI::ValidationError(
                    source + ": " + place,
                    "unknown option " + server::in_quotes(name) + "; did you mean " + meant + "?");
            }
        }
        if (const std::string wrong = server::complete_options(node); !wrong.empty()) {
            throw CLI::ValidationError(source, wrong);
        }
        options_.data_dir = app.count("--data-dir") > 0 ? options_.data_dir : node.data_dir;
        options_.id = app.count("--id") > 0 ? options_.id : node.id;
        server::Address own = node.own_raft();
        for (const server::InitialMember& member : node.founders()) {
            if (member.id != options_.id && node.initial_cluster) {
                options_.rejoining.push_back(member.id);
            } else if (!node.advertise_raft) {
                own = member.raft;
            }
        }
        raft_ = app.count("--raft") > 0 ? raft_ : own;
        if (raft_.is_wildcard()) {
            throw CLI::ValidationError(
                source, "nodes can't connect to " + raft_.text() + "; set advertise-raft");
        }
        options_.readmits_members = true;
    }

    void check(const CLI::App& app) override {
        reject_if(options_.file.empty() && !options_.join,
                  "FILE is required; see cairn restore --help");
        if (!config_.empty()) {
            read_config(app);
        }
        if (options_.founders.empty()) {
            options_.founders = {{options_.id, raft_}};
        } else if (!server::has_member(options_.founders, options_.id)) {
            throw CLI::ValidationError(
                "--id", "node " + std::to_string(options_.id) + " is not in --initial-cluster");
        }
    }

    server::Address raft_ = server::ServeOptions().raft;
    std::string config_;
};

class ConvertCommand final : public OfflineCommand<server::ConvertOptions> {
 public:
    void declare(CLI::App& app) override {
        app.footer(
            "Restore the result with etcdutl snapshot restore. Warnings say what etcd can't hold.\n"
            "Exit status: 0 done, 1 the backup is corrupt or has a hole, 2 not done.");
        add_option(app, "BACKUP", "FILE", options_.backup, server::parse_path,
                   "Backup file, or directory with one store or all; - is standard\n"
                   "input, and REMOTE:PATH is read with rclone")
            .required();
        add_option(app, "OUT", "FILE", options_.output, server::parse_path,
                   "File to write or replace")
            .required();
        app.add_option("--format", "Format of OUT")
            ->type_name("etcd")
            ->check(CLI::IsMember({"etcd"}).description(""))
            ->required();
        add_option(app, "--from", "STORE-NAME", options_.store, parse_converted_store,
                   "Store to take from a backup of all stores\n[default the store default]");
        add_option(app, "--to", "MOMENT", options_.to, parse_restored_moment,
                   "For a directory: an index, a time such as 14:05, or a duration ago\n"
                   "such as 10m\n[default the newest]");
        app.add_flag("--allow-open", options_.allows_open,
                     "Convert it although etcd, which has no access tokens, then serves\n"
                     "every client");
    }

    int execute() override { return server::exit_status_of(server::run_convert(options_)); }
};

class CertsCommand final : public OfflineCommand<server::CertsOptions> {
 public:
    void declare(CLI::App& app) override {
        app.footer(
            "  cairn certs certs node-1,10.0.0.1 node-2,10.0.0.2 node-3,10.0.0.3\n\n"
            "Creates a CA, a certificate and key for each server, and the token of an "
            "administrator,\n"
            "and prints the commands that start the cluster. Run it again to add servers. Only\n"
            "--renew overwrites files. Exit status: 0 done, 2 not done.");
        add_option(app, "DIR", "", options_.directory, server::parse_path,
                   "Directory for the files")
            .required();
        server::add_operand_list(
            app, "HOST",
            [this](const std::string& text) {
                options_.hosts.push_back(parse_certificate_hosts(text));
            },
            "Host names and IP addresses of a server, separated by commas");
        app.add_flag("--renew", options_.renews,
                     "Replace the certificates and keys of these servers, or of all. They\n"
                     "keep their names, and get those in HOST");
        add_option(app, "--client", "COMMON_NAME", options_.client, server::parse_path,
                   "Create or renew a certificate for a client instead, as\n"
                   "DIR/clients/COMMON_NAME.crt");
    }

    int execute() override { return server::exit_status_of(server::run_certs(options_)); }

 private:
    void check(const CLI::App& /*app*/) override {
        reject_if(options_.hosts.empty() && options_.client.empty() && !options_.renews,
                  "HOST is required; see cairn certs --help");
    }
};

}  // namespace

void add_offline_commands(CommandSet& commands) {
    constexpr const char* group = "Offline tools";
    commands.add<VerifyCommand>("Backups", "verify",
                                "Check a backup or a data directory for corruption");
    commands.add<DumpCommand>(group, "dump", "Show the log or the newest snapshot");
    commands.add<RecoverCommand>(group, "recover",
                                 "Turn one survivor into a new cluster after losing the majority");
    commands.add<RestoreCommand>("Backups", "restore",
                                 "Create a node of a new cluster from a backup");
    commands.add<ConvertCommand>("Backups", "convert", "Turn a backup into a snapshot for etcd");
    commands.add<CertsCommand>(group, "certs", "Create certificates for a secure cluster");
}

}  // namespace cairn::client
