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
        }
        add_option(*stream, "--count", "N", options.limit,
                   server::whole_number<std::uint64_t>(0, UINT64_MAX),
                   "Exit after this many messages\n[default never]");
    }
}

void add_export(CLI::App& app, Options& options) {
    CLI::App& command =
        *add(Verb::export_values, app, "export", "Print values for cairn import", options)
             .group("Files and programs");
    add_prefix(command, options, "Export only names that start with this");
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
    command.add_flag("--replace", options.replace,
                     "Also replace values that exist\n[default keep them]");
    command.add_flag("--dry-run", options.dry_run,
                     "Check the file and show what would change, but write nothing");
}

}  // namespace

void add_file_commands(CLI::App& app, Options& options) {
    add_streams(app, options);
    add_export(app, options);
    add_import(app, options);
}

}  // namespace cairn::client
