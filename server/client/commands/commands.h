// What the program needs of the commands in this folder. For the main thread.
#pragma once

#include <memory>

#include "server/settings/environment.h"
namespace cairn::client {

class Command {
 public:
    virtual ~Command() = default;

    // Declares operands and options. CLI11 writes them into this object while it parses.
    virtual void declare(CLI::App& app) = 0;

    // Adds the environment, and checks what needs several options. Throws CLI::ValidationError.
    virtual void prepare(CLI::App& /*app*/, const server::Environment& /*environment*/) {}

    // Blocks, and returns the exit status. The CLI::App may be gone by then.
    virtual int execute() = 0;
};

// Declares all commands. While CLI11 parses, it sets `chosen` to the one that is named.
void add_commands(CLI::App& program, std::shared_ptr<Command>& chosen);

}  // namespace cairn::client
