// The command that somebody probably meant by one that is invalid: it has a typo, or follows the
// habits of etcdctl, consul, redis-cli and others. Cairn shows that command and never runs it.
//
// Pure functions, any thread.
#pragma once

#include <string>
#include <vector>

namespace CLI {
class App;
}  // namespace CLI

namespace cairn::server {

struct CommandHint {
    // The arguments of the commands to run instead, usually one. They are guesses: the caller
    // checks that they are valid. None of them deletes anything.
    std::vector<std::vector<std::string>> commands;
    // What to do where no command can be shown, as a clause; otherwise empty.
    std::string advice;
};

// `program` describes the commands; `arguments` are those that it rejected.
CommandHint guess_command(const CLI::App& program, const std::vector<std::string>& arguments);

// The name of the subcommand that `word` is a typo of, or an empty string. Never one that
// destroys data: "undelete" is close to "delete", too.
std::string nearest_command(const CLI::App& parent, const std::string& word);

}  // namespace cairn::server
