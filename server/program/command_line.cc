#include "server/program/command_line.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>

#include "fsm/catalog.h"
#include "server/base/clock.h"
#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/base/version.h"
#include "server/client/commands/completion.h"
#include "server/program/arguments.h"
#include "server/program/deprecated_options.h"
#include "server/settings/cli_option.h"
#include "server/settings/operand_list.h"
#include "server/settings/settings_file.h"

namespace cairn::server {
namespace {

using Action = CommandLineResult::Action;

void add_serve(CLI::App& app, CommandLineResult& result, std::string& config) {
    CLI::App& serve = *app.add_subcommand("serve", "Run a node")->group("Server");
    serve.footer(
        "A cluster of three nodes, each with its own id and addresses:\n"
        "  cairn serve --id 1 --http 10.0.0.1:8080 --raft 10.0.0.1:7080 \\\n"
        "      --initial-cluster 1=10.0.0.1:7080,2=10.0.0.2:7080,3=10.0.0.3:7080\n\n"
        "Every option can also be the environment variable in brackets, or a line in the TOML\n"
        "file, such as  id = 1  or  data-dir = \"/var/lib/cairn\". Flags override the\n"
        "environment, and the environment overrides the file.");
    serve.callback([&result] { result.action = Action::serve; });
    add_option(serve, "--config", "FILE", config, parse_path,
               "TOML file with options\n[CAIRN_CONFIG]");
    add_serve_options(serve, result.options);
}

CLI::App& add_tool(CLI::App& app, const std::string& name, const std::string& help,
                   std::string& data_dir) {
    CLI::App& tool = *app.add_subcommand(name, help)->group("Offline tools");
    add_option(tool, "--data-dir", "DIR", data_dir, parse_path,
               "Data directory\n[CAIRN_DATA_DIR, default ./cairn-data]");
    return tool;
}

void add_verify_and_dump(CLI::App& app, CommandLineResult& result) {
    CLI::App& verify = add_tool(app, "verify", "Check a backup or a data directory for corruption",
                                result.verify.data_dir);
    verify.footer(
        "For a data directory, stop its node first.\nExit status: 0 intact, 1 corrupt, 2 not "
        "checked.");
    add_option(verify, "FILE", "", result.verify.file, parse_path,
               "Backup file, directory with one store or all, or snapshot of etcd,\n"
               "to check instead of the data directory; - is standard input, and\n"
               "REMOTE:PATH is read with rclone");
    verify.add_flag("--json", result.verify.json, "Print JSON");
    verify.callback([&result, &verify] {
        result.action = Action::verify;
        if (!result.verify.file.empty() && verify.count("--data-dir") > 0) {
            throw CLI::ValidationError("FILE and --data-dir: give only one");
        }
    });

    DumpOptions& options = result.dump;
    CLI::App& dump = add_tool(app, "dump", "Show the log or the newest snapshot", options.data_dir);
    dump.footer(
        "Stop the node first. Exit status: 0 shown, 1 corrupt (the readable part is shown),\n"
        "2 not read.");
    const auto number = whole_number<std::uint64_t>(0, UINT64_MAX);
    CLI::Option& from = add_option(dump, "--from", "INDEX", options.from, number,
                                   "Show only log entries, from this index on");
    CLI::Option& to = add_option(dump, "--to", "INDEX", options.to, number,
                                 "Show only log entries, up to this index");
    add_option(dump, "--limit", "N", options.limit, number, "Maximum number of records or values");
    dump.add_flag("--snapshot", options.snapshot,
                  "Show the newest snapshot of each store instead of the log")
        ->excludes(&from)
        ->excludes(&to);
    dump.add_flag("--values", options.values,
                  "Show the beginning of each value, not only its size");
    dump.add_flag("--json", options.json, "Print JSON, one object per line");
    dump.callback([&result] {
        result.action = Action::dump;
        if (result.dump.from > result.dump.to) {
            throw CLI::ValidationError("--from", "must be at most --to");
        }
    });
}

void add_recover(CLI::App& app, CommandLineResult& result) {
    CLI::App& recover =
        add_tool(app, "recover", "Turn one survivor into a new cluster after losing the majority",
                 result.recover.data_dir);
    recover.footer(
        "Stop the node first. Without --yes, this only prints what would happen.\n"
        "The old data is kept in DIR/before-recovery-N.\n"
        "Exit status: 0 done, 1 the data is corrupt, 2 not done.");
    add_option(recover, "--raft", "HOST:PORT", result.recover.raft, parse_peer_address,
               "Address for the other nodes, if it has changed");
    recover.add_flag("--yes", result.recover.confirmed, "Do it");
    recover.callback([&result] { result.action = Action::recover; });
}

ParseResult<Moment> parse_restored_moment(const std::string& text) {
    std::string cause;
    const std::optional<Moment> moment = parse_local_moment(text, system_clock().utc_ns(), &cause);
    if (!cause.empty()) {
        return parse_error(in_quotes(text) + ": " + cause);
    }
    if (!moment) {
        return parse_error(in_quotes(text) +
                           " is not an index, a time such as 14:05, or a duration such as 10m");
    }
    return ParseResult<Moment>(*moment);
}

void add_restore(CLI::App& app, CommandLineResult& result) {
    RestoreOptions& options = result.restore;
    CLI::App& restore =
        add_tool(app, "restore", "Create a node of a new cluster from a backup", options.data_dir);
    restore.footer(
        "The data directory must have no node's data. If interrupted, run it again.\n"
        "Restore one node, and let the others --join it. Or restore the same file with the\n"
        "same --initial-cluster and --keep-tokens on each node before you start any.\n"
        "Exit status: 0 done, 1 the backup is corrupt or has a hole, 2 not done.");
    add_option(restore, "FILE", "", options.file, parse_path,
               "Backup file, directory with one store or all, or snapshot of etcd;\n"
               "- is standard input, and REMOTE:PATH is read with rclone")
        .required();
    add_option(restore, "--to", "MOMENT", options.to, parse_restored_moment,
               "For a directory: an index, a time such as 14:05 or\n"
               "'2026-12-26 14:05', or a duration ago such as 10m. A backup of\nall stores takes "
               "no index\n[default the newest]");
    add_option(restore, "--prefix", "TEXT", options.prefix, parse_key_prefix,
               "For a snapshot of etcd: only the keys that start with this, and\ntheir leases");
    add_option(restore, "--id", "ID", options.id, parse_node_id, "Id of this node\n[default 1]");
    CLI::Option& raft =
        add_option(restore, "--raft", "HOST:PORT", result.options.raft, parse_peer_address,
                   "Address for the other nodes, if this node starts alone\n"
                   "[default 127.0.0.1:7080]");
    add_option(restore, "--initial-cluster", "LIST", options.founders, parse_initial_cluster,
               "Ids and Raft addresses of all nodes of the new cluster,\n"
               "1=HOST:PORT,2=HOST:PORT,…")
        .excludes(&raft);
    restore.add_flag("--keep-tokens", options.keep_tokens,
                     "Keep the access tokens, users and roles of the backup. Without this,\n"
                     "clients need no credentials until you create the first token");
    restore.callback([&result, &options] {
        result.action = Action::restore;
        if (options.founders.empty()) {
            options.founders = {{options.id, result.options.raft}};
        } else if (!has_member(options.founders, options.id)) {
            throw CLI::ValidationError(
                "--id", "node " + std::to_string(options.id) + " is not in --initial-cluster");
        }
    });
}

ParseResult<std::string> parse_converted_store(const std::string& text) {
    if (!fsm::is_store_name(text)) {
        return parse_error(in_quotes(text) + " is not the name of a store");
    }
    return text;
}

void add_convert(CLI::App& app, CommandLineResult& result) {
    ConvertOptions& options = result.convert;
    CLI::App& convert = *app.add_subcommand("convert", "Turn a backup into a snapshot for etcd")
                             ->group("Offline tools");
    convert.footer(
        "Restore the result with etcdutl snapshot restore. Warnings say what etcd can't hold.\n"
        "Exit status: 0 done, 1 the backup is corrupt or has a hole, 2 not done.");
    add_option(convert, "BACKUP", "FILE", options.backup, parse_path,
               "Backup file, or directory with one store or all; - is standard\n"
               "input, and REMOTE:PATH is read with rclone")
        .required();
    add_option(convert, "OUT", "FILE", options.output, parse_path, "File to write or replace")
        .required();
    convert.add_option("--format", "Format of OUT")
        ->type_name("etcd")
        ->check(CLI::IsMember({"etcd"}).description(""))
        ->required();
    add_option(convert, "--from", "STORE-NAME", options.store, parse_converted_store,
               "Store to take from a backup of all stores\n[default the store default]");
    add_option(convert, "--to", "MOMENT", options.to, parse_restored_moment,
               "For a directory: an index, a time such as 14:05, or a duration ago\n"
               "such as 10m\n[default the newest]");
    convert.callback([&result] { result.action = Action::convert; });
}

// "node-1,10.0.0.1": all names of one server.
std::vector<std::string> parse_certificate_hosts(const std::string& text) {
    std::vector<std::string> hosts;
    for (const std::string& part : CLI::detail::split(text, ',')) {
        if (parse_endpoint(part.substr(part.find('=') + 1))) {
            throw CLI::ValidationError(
                "HOST", in_quotes(part) +
                            " is more than a host; a certificate is valid for all "
                            "ports, which you choose with --http and --raft of cairn serve");
        }
        // An IPv6 address as in a URL.
        const bool has_brackets = part.starts_with('[') && part.ends_with(']');
        std::string host = parse_or_throw("HOST", parse_host,
                                          has_brackets ? part.substr(1, part.size() - 2) : part);
        if (host.ends_with('.')) {
            host.pop_back();  // certificates have no final dot
        }
        if (Address{host, 0}.is_wildcard()) {
            throw CLI::ValidationError("HOST", host + " is not the address of a server");
        }
        hosts.push_back(std::move(host));
    }
    return hosts;
}

void add_certs(CLI::App& app, CommandLineResult& result) {
    CLI::App& certs = *app.add_subcommand("certs", "Create certificates for a secure cluster")
                           ->group("Offline tools");
    certs.footer(
        "  cairn certs certs node-1,10.0.0.1 node-2,10.0.0.2 node-3,10.0.0.3\n\n"
        "Creates a CA, a certificate and key for each server, and the token of an administrator,\n"
        "and prints the commands that start the cluster. Run it again to add servers. Only\n"
        "--renew overwrites files. Exit status: 0 done, 2 not done.");
    add_option(certs, "DIR", "", result.certs.directory, parse_path, "Directory for the files")
        .required();
    add_operand_list(
        certs, "HOST",
        [&result](const std::string& text) {
            result.certs.hosts.push_back(parse_certificate_hosts(text));
        },
        "Host names and IP addresses of a server, separated by commas");
    certs.add_flag("--renew", result.certs.renews,
                   "Replace the certificates and keys of these servers, or of all. They\n"
                   "keep their names, and get those in HOST");
    add_option(certs, "--client", "COMMON_NAME", result.certs.client, parse_path,
               "Create or renew a certificate for a client instead, as\n"
               "DIR/clients/COMMON_NAME.crt");
    certs.callback([&result] {
        result.action = Action::certs;
        if (result.certs.hosts.empty() && result.certs.client.empty() && !result.certs.renews) {
            throw CLI::RequiredError("HOST");
        }
    });
}

std::string unknown_setting(const CLI::App& serve, const std::string& name) {
    std::vector<std::string> names;
    for (const CLI::Option* option : serve.get_options()) {
        names.push_back(option->get_single_name());
    }
    const std::string meant = nearest_word(name, names);
    return "unknown option " + in_quotes(name) +
           (meant.empty() || meant == name ? "" : "; did you mean " + meant + "?");
}

void read_file(CLI::App& serve, const std::string& path) {
    const std::string file = "config file " + in_quotes(path, 1000);
    const ParseResult<std::vector<FileSetting>> settings = read_settings_file(path);
    if (!settings) {
        throw CLI::ValidationError(file, settings.error().text);
    }
    for (const FileSetting& setting : *settings) {
        const std::string place = file + ": " + setting.place;
        CLI::Option* option = serve.get_option_no_throw("--" + setting.name);
        if (option == nullptr || setting.name == "config" || setting.name == "help") {
            throw CLI::ValidationError(place, unknown_setting(serve, setting.name));
        }
        set_option(*option, setting.texts, place + ": " + setting.name);
    }
}

// After the command line is parsed: the environment and the settings file.
void add_other_sources(CLI::App& app, const Environment& environment, const std::string& config,
                       CommandLineResult& result) {
    if (app.get_subcommands().empty()) {
        result = {.exit_status = 2, .err = app.help()};
        return;
    }
    CLI::App* command = &app;
    while (!command->get_subcommands().empty()) {
        command = command->get_subcommands().front();
    }
    const bool is_node = result.action == Action::serve;
    const std::vector<std::string> warnings =
        variable_warnings(app, *command, environment, is_node);
    for (const std::string& warning : warnings) {
        result.err += "cairn: " + warning + "\n";
    }
    if (result.client) {
        result.client->prepare(*command, environment);
        return;
    }
    read_variables(*command, environment);
    if (!is_node) {
        return;
    }
    if (!config.empty()) {
        read_file(*command, config);
    }
    if (const std::string wrong = complete_options(result.options); !wrong.empty()) {
        throw CLI::ValidationError(wrong);
    }
    // They belong in the log, which may be JSON.
    result.options.warnings = warnings;
    result.err.clear();
}

void describe_program(CLI::App& app, CommandLineResult& result, std::string& config) {
    app.name("cairn");
    app.description(
        "Cairn, a replicated key-value store for configuration, locks and leader election.");
    app.set_version_flag("--version",
                         std::string("cairn ") + program_version + " (" + program_commit + ")",
                         "Print the version and exit");
    app.set_help_flag("--help,-h", "Print this help and exit");
    app.footer("`cairn help COMMAND` or `cairn COMMAND --help` lists the options of a command.");
    app.require_subcommand(0, 1);
    app.get_formatter()->column_width(34);
    add_serve(app, result, config);
    client::add_commands(app, result.client);
    add_verify_and_dump(app, result);
    add_recover(app, result);
    add_restore(app, result);
    add_convert(app, result);
    add_certs(app, result);
}

// Returns the message for invalid arguments.
std::string rejection(const SortedArguments& sorted, const CLI::ParseError& error) {
    if (dynamic_cast<const CLI::ValidationError*>(&error) != nullptr && sorted.fault.empty()) {
        return error.what();
    }
    const std::string command = CLI::detail::join(sorted.path, " ");
    return printable(error.what()) +
           (sorted.nearest.empty()
                ? "; see cairn " + command + (command.empty() ? "" : " ") + "--help"
                : "; did you mean " + sorted.nearest + "?");
}

// CLI11 leaves two empty lines between groups of options.
std::string help_text(const CLI::App& app) {
    return CLI::detail::find_and_replace(app.help(), "\n\n\n", "\n\n");
}

}  // namespace

CommandLineResult parse_command_line(const std::vector<std::string>& arguments,
                                     const Environment& environment, unsigned cores) {
    CommandLineResult result{.action = Action::client};
    result.options.gateway_threads = default_gateway_threads(cores);
    std::string config;
    CLI::App app;
    describe_program(app, result, config);
    std::optional<SortedArguments> sorted;  // only while CLI11 parses them
    try {
        if (!arguments.empty() && arguments.front() == "complete") {
            const client::Completions found =
                client::complete(app, {arguments.begin() + 1, arguments.end()}, environment);
            return {.action = found.lookup ? Action::client : Action::exit,
                    .out = found.lines.empty() ? "" : CLI::detail::join(found.lines, "\n") + "\n",
                    .client = found.lookup};
        }
        // Only here, so that shells don't complete them.
        add_deprecated_options(*app.get_subcommand("serve"), result.options);
        sorted = sort_arguments(app, arguments);
        if (!sorted->fault.empty()) {
            throw CLI::ValidationError(sorted->fault);
        }
        app.parse(std::move(sorted->for_parser));
        sorted.reset();
        add_other_sources(app, environment, config, result);
        return result;
    } catch (const CLI::CallForHelp&) {
        return {.out = help_text(app)};
    } catch (const CLI::CallForVersion& version) {
        return {.out = std::string(version.what()) + "\n"};
    } catch (const CLI::ParseError& error) {
        const CLI::App* const command =
            arguments.size() == 1 ? find_command(app, arguments[0]) : nullptr;
        if (command != nullptr && command->get_require_subcommand_min() > 0) {
            return {.exit_status = 2, .err = help_text(app)};
        }
        const std::string reason = sorted ? rejection(*sorted, error) : error.what();
        return {.exit_status = 2, .err = result.err + "cairn: " + reason + "\n"};
    }
}

}  // namespace cairn::server
