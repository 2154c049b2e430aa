// Shell completion.
//
// For the main thread. The script for the shell only calls `cairn complete WORD…`, which
// answers from the description of the commands that the parser and the help use.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/client/commands/commands.h"
#include "server/settings/environment.h"

namespace CLI {
class App;
}  // namespace CLI

namespace cairn::client {

// What the last word can be.
struct Completions {
    // "WORD" or "WORD\tDESCRIPTION", or ":files" for the shell's own file completion.
    std::vector<std::string> lines;
    // Prints more words, which only a node knows. Null if there are none.
    std::shared_ptr<Command> lookup;
};

// `words` follow the name of the program; the last one is incomplete and can be empty.
Completions complete(const CLI::App& app, const std::vector<std::string>& words,
                     const server::Environment& environment);

}  // namespace cairn::client
