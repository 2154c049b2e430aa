#include "server/client/commands/commands.h"

#include "server/client/commands/command.h"
#include "server/client/commands/command_files.h"

namespace cairn::client {

#define CAIRN_DECLARE(name) void add_##name##_commands(CommandSet& commands);
CAIRN_COMMAND_FILES(CAIRN_DECLARE)

void add_commands(CLI::App& program, std::shared_ptr<Command>& chosen) {
    CommandSet commands(program, chosen);
#define CAIRN_ADD(name) add_##name##_commands(commands);
    CAIRN_COMMAND_FILES(CAIRN_ADD)
}

CLI::App& CommandSet::add_parent(const char* group, const char* name, const char* help) {
    return *program_.add_subcommand(name, help)->group(group)->require_subcommand(1);
}

CLI::App& CommandSet::attach(CLI::App& parent, const char* name, const char* help,
                             const std::shared_ptr<Command>& command) {
    CLI::App& app = *parent.add_subcommand(name, help);
    command->declare(app);
    app.callback([&app, &chosen = chosen_, command] {
        if (app.get_subcommands().empty()) {  // `members` is both a command and a parent
            chosen = command;
        }
    });
    return app;
}

}  // namespace cairn::client
