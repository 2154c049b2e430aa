// Turns the command line, the environment and the settings file into options, or into a message and
// an exit status.
//
// For main, before anything else starts. A flag overrides its environment variable, which overrides
// the settings file; lists are replaced, not joined. Empty environment variables are ignored.
// Invalid options are one line in `err` and exit status 2.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/client/commands/commands.h"
#include "server/settings/environment.h"
#include "server/settings/options.h"

namespace cairn::server {

struct CommandLineResult {
    enum class Action { serve, client, exit };

    Action action = Action::exit;
    int exit_status = 0;   // for Action::exit
    std::string out;       // for stdout, complete with newline
    std::string err;       // for stderr, complete with newline; can have warnings
    ServeOptions options;  // for Action::serve
    std::shared_ptr<client::Command> client;
};

// `arguments` without the program's name; `cores` decides the default of --gateway-threads.
CommandLineResult parse_command_line(const std::vector<std::string>& arguments,
                                     const Environment& environment, unsigned cores);

}  // namespace cairn::server
