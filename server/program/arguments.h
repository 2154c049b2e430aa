// Sorts the words of a command line into the command, its options and its operands.
//
// CLI11 gives a meaning to many words: it drops "++", splits "[a,b]", takes the next word for an
// empty "--prefix=", and finds options among the arguments of a command that cairn is to run. So it
// gets the words only in a form that every version reads literally. Pure functions, any thread.
#pragma once

#include <string>
#include <vector>

#include "server/base/expected.h"

namespace CLI {
class App;
}  // namespace CLI

namespace cairn::server {

struct SortedArguments {
    std::vector<std::string> path;  // the command as far as it is known, such as "members", "add"
    std::vector<std::string> for_parser;  // for CLI::App::parse(), so in reverse order
    Expected<> validity;                  // has the first fault of the arguments
    std::string nearest;  // the command or option that the invalid word is a typo of, if any
};

// `program` describes the commands.
SortedArguments sort_arguments(const CLI::App& program, const std::vector<std::string>& arguments);

// The subcommand of `parent` with this name or alias, or null.
const CLI::App* find_command(const CLI::App& parent, const std::string& word);

}  // namespace cairn::server
