// `cairn kubernetes create` and `restore`, which carry out the decisions of session/bootstrap.h.
#pragma once

#include "server/client/commands/command.h"

namespace cairn::client {

void add_bootstrap_commands(CommandSet& commands, CLI::App& kubernetes);

}  // namespace cairn::client
