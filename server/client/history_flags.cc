#include <CLI/CLI.hpp>

#include "server/base/clock.h"
#include "server/base/moment.h"
#include "server/client/common_flags.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

using server::add_option;

constexpr const char* moment_help =
    "A MOMENT is an index (1234), a time (14:05, '2026-12-26 14:05' or RFC 3339), or a duration\n"
    "that means so long ago (10m).\n\n";

CLI::App& add_history_command(Verb verb, CLI::App& app, const std::string& name,
                              const std::string& help, const std::string& details,
                              Options& options) {
    CLI::App& command = *add(verb, app, name, help, options).group("History");
    command.footer(details + exit_statuses);
    return command;
}

void add_changes(CLI::App& app, Options& options) {
    CLI::App& command = add_history_command(Verb::changes, app, "changes",
                                            "Show what has changed, when and by whom, newest first",
                                            moment_help, options);
    add_prefix(command, options, "Show only names that start with this");
    add_moment(command, "--since", options.since, options, "Show only changes after this moment");
    add_moment(command, "--until", options.until, options, "Show only changes up to this moment");
    const auto parse_author = [](const std::string& text) -> server::ParseResult<std::string> {
        return text.empty() ? server::parse_error("the name is empty") : any_text(text);
    };
    add_option(command, "--by", "TOKEN_NAME", options.token_name, parse_author,
               "Show only changes that were made with a token of this name");
    command.add_flag("--diff", options.with_diff, "Also show the changed lines of the values");
    add_option(command, "--limit", "N", options.limit,
               server::whole_number<std::uint64_t>(0, UINT64_MAX),
               "Maximum number of writes or transactions\n[default all]");
    add_read(command, options);
}

void add_reversals(CLI::App& app, Options& options) {
    const std::string common =
        "It prints the difference, then writes without asking. Values with an expiry or a lease\n"
        "are left out.\n\n";
    CLI::App& undo = add_history_command(
        Verb::undo, app, "undo", "Take back one write or transaction",
        "If one of its names has changed since, nothing changes and the exit status is 4.\n" +
            common,
        options);
    add_option(undo, "INDEX", "", options.undone_index,
               server::whole_number<std::uint64_t>(1, UINT64_MAX),
               "Index of the write, as cairn changes shows it")
        .required();
    CLI::App& revert = add_history_command(Verb::revert, app, "revert",
                                           "Make a folder what it was at an earlier moment",
                                           common + moment_help, options);
    add_prefix(revert, options, "Folder of the values, such as app/");
    revert.add_flag("--all", options.reverts_all, "Revert all values instead of a folder")
        ->excludes("PREFIX");
    add_moment(revert, "--to", options.at, options, "Moment to go back to").required();
    for (CLI::App* command : {&undo, &revert}) {
        command->add_flag("--dry-run", options.dry_run,
                          "Only show the changes, and check that they can be written");
        command->add_flag("--atomic", options.atomic,
                          "Fail if the changes don't fit into one transaction");
        command->add_flag("--keys-only", options.keys_only,
                          "Print only the names, for example to keep secrets out of a log");
    }
}

}  // namespace

CLI::Option& add_moment(CLI::App& command, const std::string& option, std::string& moment,
                        Options& options, const std::string& help) {
    const auto parse = [option,
                        &options](const std::string& text) -> server::ParseResult<std::string> {
        const std::int64_t now_ns = server::system_clock().utc_ns();
        const std::optional<server::Moment> parsed = server::parse_local_moment(text, now_ns);
        if (!parsed) {
            return server::parse_error(server::in_quotes(text) +
                                       " is not a moment; use an index, a time such as 14:05 or "
                                       "'2026-12-26 14:05', or a duration such as 10m");
        }
        if (parsed->utc_ns && !server::parse_moment(text, now_ns)) {
            options.notes.push_back(option + " " + server::printable(text) + " means " +
                                    server::local_time_text(*parsed->utc_ns));
        }
        return server::ParseResult<std::string>(parsed->text());
    };
    return add_option(command, option, "MOMENT", moment, parse, help);
}

void add_history_commands(CLI::App& app, Options& options) {
    add_changes(app, options);
    add_reversals(app, options);
    CLI::App& forget = add_history_command(
        Verb::forget, app, "forget", "Erase older history on all nodes, such as a leaked secret",
        std::string("Current values stay, so replace or delete the secret first. This needs an\n"
                    "administrator's token, and can't be undone.\n\n") +
            moment_help,
        options);
    add_moment(forget, "--before", options.until, options,
               "Erase the changes up to this moment, and the values that they\nreplaced")
        .required();
}

}  // namespace cairn::client
