#include "server/client/commands/commands.h"

#include <set>

#include "server/client/commands/command.h"
#include "server/client/commands/command_files.h"
#include "server/client/commands/connection_flags.h"
#include "server/client/session/session.h"
#include "server/client/terminal/stop_signals.h"

namespace cairn::client {

#define CAIRN_DECLARE(name) void add_##name##_commands(CommandSet& commands);
CAIRN_COMMAND_FILES(CAIRN_DECLARE)

namespace {

class HelpFormatter final : public CLI::Formatter {
    std::string make_usage(const CLI::App* app, std::string name) const override {
        const bool is_topic = name == "cairn connection";
        return Formatter::make_usage(app, is_topic ? "cairn COMMAND" : std::move(name));
    }
    // CLI11 lists the excluded options last, in the order of their addresses, which varies.
    std::string make_option_opts(const CLI::Option* option) const override {
        const std::string text = Formatter::make_option_opts(option);
        std::set<std::string> excluded;
        for (const CLI::Option* const other : option->get_excludes()) {
            excluded.insert(other->get_name());
        }
        const std::string label = " Excludes: ";
        const std::size_t start = text.rfind(label);
        return start == std::string::npos
                   ? text
                   : text.substr(0, start) + label + CLI::detail::join(excluded, " ");
    }
    std::string make_group(std::string group, bool is_positional,
                           std::vector<const CLI::Option*> options) const override {
        if (group != connection_group) {
            return Formatter::make_group(std::move(group), is_positional, std::move(options));
        }
        const auto name_of = [](const CLI::Option* option) { return option->get_name(); };
        return "\n" + group + " (see cairn help connection):\n  " +
               CLI::detail::join(options, name_of, " ") + "\n";
    }
};

// This hidden command does nothing but show its help.
void add_connection_help(CLI::App& program) {
    CLI::App& app = *program.add_subcommand(
        "connection", "Options that choose the nodes, the credentials and the store");
    const auto unused = std::make_shared<Connection>();
    add_connection_flags(app, *unused, true);
    app.group("")->footer("The help of each command lists which of these options it has.");
    app.callback([unused] { throw CLI::CallForHelp(); });
}

}  // namespace

int execute_and_report(Command& command) {
    const int status = report_failures(command.is_json(), [&command] { return command.execute(); });
    raise_deferred_signal();
    return status;
}

void UndeclaredOptions::declare(const CLI::App& app) {
    for (auto& [own, command] : commands_) {
        const CLI::App* above = own;
        while (above != nullptr && above != &app) {
            above = above->get_parent();
        }
        if (above != nullptr && command != nullptr) {
            std::exchange(command, nullptr)->declare(*own);
        }
    }
}

UndeclaredOptions add_commands(CLI::App& program, std::shared_ptr<Command>& chosen) {
    const auto formatter = std::make_shared<HelpFormatter>();
    formatter->column_width(program.get_formatter()->get_column_width());
    program.formatter(formatter);
    UndeclaredOptions undeclared;
    CommandSet commands(program, chosen, undeclared);
#define CAIRN_ADD(name) add_##name##_commands(commands);
    CAIRN_COMMAND_FILES(CAIRN_ADD)
    add_connection_help(program);
    return undeclared;
}

CLI::App& CommandSet::add_parent(const char* group, const char* name, const char* help) {
    return *program_.add_subcommand(name, help)->group(group)->require_subcommand(1);
}

CLI::App& CommandSet::attach(CLI::App& parent, const char* name, const char* help,
                             const std::shared_ptr<Command>& command) {
    CLI::App& app = *parent.add_subcommand(name, help);
    undeclared_.add(app, *command);
    app.callback([&app, &chosen = chosen_, command] {
        if (app.get_subcommands().empty()) {  // `members` is both a command and a parent
            chosen = command;
        }
    });
    return app;
}

}  // namespace cairn::client
