// Sorts the words of a command line into the command, its options and its operands.
//
// CLI11 gives a meaning to many words: it drops "++", splits "[a,b]", takes the next word for an
// empty "--prefix=", and finds options among the arguments of a command that cairn is to run. So it
// gets the words only in a form that every version reads literally. Pure functions, any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace CLI {
class App;
}  // namespace CLI

namespace cairn::server {

struct SortedArguments {
    std::vector<std::string> path;  // the command as far as it is known, such as "members", "add"
    std::vector<std::string> for_parser;         // for CLI::App::parse(), so in reverse order
    std::string fault;                           // if not empty, why the arguments are invalid
    std::optional<std::string> unknown_command;  // the word after `path`, if it should be one
    bool has_advice = false;        // `fault` says what to do, and a guess could change the meaning
    bool has_help_command = false;  // as in `cairn help set`
};

// `program` describes the commands.
SortedArguments sort_arguments(const CLI::App& program, const std::vector<std::string>& arguments);

// Not "-", a negative number, or other text that starts with dashes, such as "-----BEGIN".
bool is_option_word(const std::string& word);

// Whether it is an option of other programs that has a secret, such as --token=TOKEN.
bool is_secret_option(const std::string& word);

// The subcommand of `parent` with this name or alias, or null.
const CLI::App* find_command(const CLI::App& parent, const std::string& word);

}  // namespace cairn::server
