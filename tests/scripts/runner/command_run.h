// Runs the real command line in this process, against a script's node.
//
// For the main thread. Meanwhile another thread runs the node, and the standard streams are pipes.
#pragma once

#include <string>
#include <vector>

#include "tests/scripts/runner/sandbox.h"
#include "tests/scripts/runner/script_node.h"

namespace cairn::scripts {

struct CommandRun {
    int status = 0;
    std::string out;
    std::string err;
};

// `arguments` are without the program's name. Throws ScriptError. A command can't be interrupted,
// so one that hangs ends the process after a minute.
CommandRun run_command_line(ScriptNode& node, const std::vector<std::string>& arguments,
                            const EnvironmentVariables& environment, const std::string& input);

}  // namespace cairn::scripts
