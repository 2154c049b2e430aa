#include "server/program/command_line.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>

#include "fsm/types.h"
#include "server/base/nearest_word.h"
#include "server/base/printable.h"
#include "server/base/version.h"
#include "server/client/commands/completion.h"
#include "server/program/arguments.h"
#include "server/settings/cli_option.h"
#include "server/settings/join_request.h"
#include "server/settings/settings_file.h"

namespace cairn::server {
namespace {

using Action = CommandLineResult::Action;

void add_serve(CLI::App& app, CommandLineResult& result, std::string& config) {
    CLI::App& serve = *app.add_subcommand("serve", "Run a node")->group("Server");
    serve.footer(
        "A cluster of three nodes on a network that you trust, each with its own id and "
        "addresses:\n"
        "  cairn serve --id 1 --http 10.0.0.1:8080 --raft 10.0.0.1:7080 --insecure \\\n"
        "      --initial-cluster 1=10.0.0.1:7080,2=10.0.0.2:7080,3=10.0.0.3:7080\n"
        "For one with TLS and tokens, start with cairn certs, which prints the commands.\n\n"
        "BYTES can have a unit, such as 50MB or 2GiB. So can MS, such as 1.5s.\n"
        "Every option can also be the environment variable in brackets, or a line in the TOML\n"
        "file, such as  id = 1  or  data-dir = \"/var/lib/cairn\". Flags override the\n"
        "environment, and the environment overrides the file.");
    serve.callback([&result] { result.action = Action::serve; });
    add_option(serve, "--config", "FILE", config, parse_path,
               "TOML file with options\n[CAIRN_CONFIG]");
    add_serve_options(serve, result.options);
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
    const Expected<std::vector<FileSetting>> settings = read_settings_file(path);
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
    const std::vector<std::string> warnings =
        variable_warnings(app, *command, environment, result.action == Action::serve);
    for (const std::string& warning : warnings) {
        result.err += "cairn: " + warning + "\n";
    }
    if (result.client) {
        result.client->prepare(*command, environment);
        return;
    }
    read_variables(*command, environment);
    if (!config.empty()) {
        read_file(*command, config);
    }
    if (const Expected<> applied = apply_join_request(result.options); !applied) {
        throw CLI::ValidationError("--data-dir", printable(applied.error().text));
    }
    if (const std::string wrong = complete_options(result.options); !wrong.empty()) {
        throw CLI::ValidationError(wrong);
    }
    // They belong in the log, which may be JSON.
    result.options.warnings = warnings;
    result.err.clear();
    if (result.action == Action::serve) {
        reject_misspelled_variables(app, *command, environment);
    }
}

// Declares only the options of the command that comes first, if nothing needs the others.
void declare_options(const CLI::App& app, client::UndeclaredOptions undeclared,
                     const std::vector<std::string>& arguments, const Environment& environment) {
    const CLI::App* const command = arguments.empty() ? nullptr : find_command(app, arguments[0]);
    if (command != nullptr) {
        undeclared.declare(*command);
        undeclared.declare(*find_command(app, "status"));  // for sort_arguments()
    }
    // A variable that seems unknown may belong to another command.
    if (command == nullptr || !variable_warnings(app, *command, environment, true).empty()) {
        undeclared.declare(app);
    }
}

void describe_program(CLI::App& app, CommandLineResult& result, std::string& config) {
    app.name("cairn");
    app.description(
        "Cairn, a replicated key-value store for configuration, locks and leader election.");
    app.set_version_flag("--version",
                         std::string("cairn ") + program_version + " (" + program_commit + ")",
                         "Print the version and exit");
    app.add_flag_callback(
        "--cluster-version",
        [] { throw CLI::CallForVersion(std::to_string(fsm::latest_version), 0); },
        "Print the newest cluster version that this program knows, and exit");
    app.set_help_flag("--help,-h", "Print this help and exit");
    app.footer("`cairn help COMMAND` or `cairn COMMAND --help` lists the options of a command.");
    app.require_subcommand(0, 1);
    app.get_formatter()->column_width(34);
    add_serve(app, result, config);
}

// Returns the message for invalid arguments.
std::string rejection(const SortedArguments& sorted, const CLI::ParseError& error) {
    if (dynamic_cast<const CLI::ValidationError*>(&error) != nullptr && sorted.validity) {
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
    declare_options(app, client::add_commands(app, result.client), arguments, environment);
    std::optional<SortedArguments> sorted;  // only while CLI11 parses them
    try {
        if (!arguments.empty() && arguments.front() == "complete") {
            const client::Completions found =
                client::complete(app, {arguments.begin() + 1, arguments.end()}, environment);
            return {.action = found.lookup ? Action::client : Action::exit,
                    .out = found.lines.empty() ? "" : CLI::detail::join(found.lines, "\n") + "\n",
                    .client = found.lookup};
        }
        sorted = sort_arguments(app, arguments);
        if (!sorted->validity) {
            throw CLI::ValidationError(sorted->validity.error().text);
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
