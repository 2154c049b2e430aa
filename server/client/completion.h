// Shell completion.
//
// Pure functions, any thread. The script for the shell only calls `cairn complete WORD…`, which
// answers from the description of the commands that the parser and the help use.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/client/options.h"

namespace CLI {
class App;
}  // namespace CLI

namespace cairn::client {

// What the last word can be.
struct Completions {
    // "WORD" or "WORD\tDESCRIPTION", or ":files" for the shell's own file completion.
    std::vector<std::string> lines;
    // Also names of values that start with this.
    std::optional<std::string> name_prefix;
    bool is_store_name = false;  // names of stores instead
    // Options that were given.
    std::vector<std::string> endpoints;
    std::string ca;
    std::string certificate;
    std::string key;
    std::string token_file;
    std::optional<std::string> store;
};

// `words` follow the name of the program; the last one is incomplete and can be empty.
Completions complete(const CLI::App& app, const std::vector<std::string>& words);

// Makes `options` list the names that start with name_prefix, with a short timeout.
void set_names_question(const Completions& completions, Options& options);

// For bash, zsh or fish.
std::string completion_script(const std::string& shell);

}  // namespace cairn::client
