// What the program needs of the commands in this folder. For the main thread.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "server/settings/environment.h"
namespace cairn::client {

class Command {
 public:
    virtual ~Command() = default;

    // Declares operands and options. CLI11 writes them into this object while it parses.
    virtual void declare(CLI::App& app) = 0;

    // Adds the environment, and checks what needs several options. Throws CLI::ValidationError.
    virtual void prepare(CLI::App& /*app*/, const server::Environment& /*environment*/) {}

    // Blocks, and returns the exit status. The CLI::App may be gone by then. May throw Failure and
    // RequestFailure.
    virtual int execute() = 0;

    // Whether the output is for programs, which then also get a node's error as JSON.
    virtual bool is_json() const { return false; }
};

// Executes the command, and reports the Failure or RequestFailure that ends it. Returns the exit
// status, unless the command has deferred a signal, which then ends the process.
int execute_and_report(Command& command);

// The commands whose options CLI11 doesn't know yet. Declaring the options of all commands takes
// longer than the rest of `cairn get`. It must not outlive the CLI::App.
class UndeclaredOptions {
 public:
    void add(CLI::App& app, Command& command) { commands_.emplace_back(&app, &command); }
    // Declares the options of `app` and of all commands below it, unless that is done.
    void declare(const CLI::App& app);

 private:
    std::vector<std::pair<CLI::App*, Command*>> commands_;
};

// Adds all commands. While CLI11 parses, it sets `chosen` to the one that is named.
[[nodiscard]] UndeclaredOptions add_commands(CLI::App& program, std::shared_ptr<Command>& chosen);

}  // namespace cairn::client
