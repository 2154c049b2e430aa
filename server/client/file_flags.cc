#include <CLI/CLI.hpp>

#include "server/client/common_flags.h"
#include "server/settings/cli_option.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

using server::add_choice;
using server::add_option;
using server::parse_error;
using server::ParseResult;

ParseResult<std::string> parse_shell_command(const std::string& text) {
    if (text.empty()) {
        return parse_error("the command is empty");
    }
    return ParseResult<std::string>(text);
}

CLI::Option& add_stop_timeout(CLI::App& command, Options& options) {
    return add_option(
        command, "--stop-timeout", "DURATION", options.stop_timeout,
        duration_up_to(std::chrono::hours(1)),
        "How long the command has from the signal to end until SIGKILL\n[default 10s]");
}

void add_exclude(CLI::App& command, Options& options) {
    add_repeated(command, "--exclude", "PATTERN", options.excluded,
                 "Skip the files that match this pattern, as in .gitignore or\n"
                 "DIR/.cairnignore. Can be repeated");
}

void add_streams(CLI::App& app, Options& options) {
    CLI::App& watch =
        add(Verb::watch, app, "watch", "Print the current value, then every update", options);
    CLI::App& events = add(Verb::events, app, "events", "Print every change of a value", options);
    for (CLI::App* stream : {&watch, &events}) {
        stream->group("Values");
        add_name(*stream, options);
        stream->add_flag("--prefix", options.is_prefix,
                         "Follow all names that start with NAME; '' follows every name");
        add_option(*stream, "--cursor", "CURSOR", options.cursor, any_text,
                   "Resume after the message with this cursor");
        if (stream == &watch) {
            add_option(*stream, "--exec", "COMMAND", options.on_update, parse_shell_command,
                       "Run this shell command for the current value and for each update,\n"
                       "with the value on its standard input. CAIRN_NAME and CAIRN_INDEX\n"
                       "say which one; CAIRN_DELETED=1 that there is none");
            stream
                ->add_flag("--retry", options.retry,
                           "Repeat the command until it succeeds or the name has a newer\n"
                           "value, with pauses from 500ms to 30s")
                ->needs("--exec");
            stream
                ->add_flag("--per-transaction", options.per_transaction,
                           "Run the command once for all current values and once for each\n"
                           "transaction, with the changed values as lines of JSON on its\n"
                           "standard input")
                ->needs("--exec", "--prefix")
                ->excludes("--cursor");
            add_stop_timeout(*stream, options).needs("--exec");
        }
        add_option(*stream, "--count", "N", options.limit,
                   server::whole_number<std::uint64_t>(0, UINT64_MAX),
                   "Exit after this many messages\n[default never]");
    }
}

void add_sync(CLI::App& app, Options& options) {
    CLI::App& command =
        add(Verb::sync, app, "sync",
            "Make the values under a prefix equal to the files of a folder", options);
    command.group("Files and programs");
    command.footer(
        "The file DIR/db/host becomes the value PREFIX/db/host. Only what differs is written, in\n"
        "one transaction if it fits. cairn export PREFIX --dir DIR is the other direction.\n\n" +
        std::string(exit_statuses));
    add_option(command, "DIR", "", options.directory, server::parse_path, "Folder with the files")
        .required();
    add_prefix(command, options, "Folder of the values, such as app/");
    command.get_option("PREFIX")->required();
    add_exclude(command, options);
    command.add_flag("--prune", options.prune, "Also delete values that have no file");
    command.add_flag("--allow-empty", options.allow_empty, "Prune even if DIR has no files")
        ->needs("--prune");
    command.add_flag("--dry-run", options.dry_run,
                     "Only show the changes; exit status 4 if there are any");
    command.add_flag("--atomic", options.atomic,
                     "Fail if the changes don't fit into one transaction");
    command.add_flag("--keys-only", options.keys_only,
                     "Print only the names, for example to keep secrets out of a log");
}

void add_export(CLI::App& app, Options& options) {
    CLI::App& command = add(Verb::export_values, app, "export",
                            "Print values for cairn import, or write them to files", options);
    command.group("Files and programs");
    add_prefix(command, options, "Export only names that start with this");
    add_moment(command, "--at", options.at, options, at_help);
    add_option(command, "--dir", "DIR", options.directory, server::parse_path,
               "Write each value to a file in this folder, as cairn sync reads them");
    add_exclude(command, options);
    command.get_option("--exclude")->needs("--dir");
    command.add_flag("--prune", options.prune, "Also delete files that have no value")
        ->needs("--dir");
    command.add_flag("--allow-empty", options.allow_empty, "Prune even if there are no values")
        ->needs("--prune");
    command
        .add_flag("--dry-run", options.dry_run,
                  "Only show the changes; exit status 4 if there are any")
        ->needs("--dir");
}

void add_run(CLI::App& app, Options& options) {
    CLI::App& command =
        add(Verb::run, app, "run", "Run a command with values as environment variables", options);
    command.group("Files and programs");
    command.footer(
        "With the prefix app/, the value app/db/host is the variable DB_HOST:\n"
        "  cairn run app/ -- printenv DB_HOST\n\n"
        "Exit status: that of COMMAND; 125 if the values couldn't be read or can't be variables.");
    add_prefix(command, options, "Folder of the values, such as app/");
    command.get_option("PREFIX")->required();
    add_program(command, options);
    command.add_flag("--keep-case", options.keep_case,
                     "Don't turn names into capitals, for variables such as TF_VAR_region");
    command.add_flag("--restart", options.restart,
                     "Stop the command and start it again when a variable changes, once\n"
                     "for a whole transaction");
    add_stop_timeout(command, options).needs("--restart");
    server::add_list(command, "--allow", "VARIABLE", options.allowed_variables, any_text,
                     "Let a value set this variable, although it controls what programs\n"
                     "load or trust, such as PATH or LD_PRELOAD. Can be repeated");
}

void add_import(CLI::App& app, Options& options) {
    CLI::App& command =
        *add(Verb::import_values, app, "import",
             "Set values from an export of Cairn, Consul or etcd, or a .env or .properties file",
             options)
             .group("Files and programs");
    add_option(command, "FILE", "", options.value, any_text,
               "File to read; - or nothing reads standard input");
    add_choice(command, "--format", "cairn|consul|etcd|env|properties", options.format,
               "Format of the file\n[default found from the content]");
    add_option(command, "--prefix", "PREFIX", options.name, any_text,
               "Put the values into this folder, such as app/");
    add_option(command, "--strip-prefix", "PREFIX", options.stripped_prefix, any_text,
               "Remove this from the start of the names in the file, such as /app/");
    command.add_flag("--replace", options.replace,
                     "Also replace values that exist\n[default keep them]");
    command.add_flag("--dry-run", options.dry_run,
                     "Check the file and show what would change, but write nothing");
}

}  // namespace

void add_file_commands(CLI::App& app, Options& options) {
    add_streams(app, options);
    add_sync(app, options);
    add_export(app, options);
    add_import(app, options);
    add_run(app, options);
}

}  // namespace cairn::client
