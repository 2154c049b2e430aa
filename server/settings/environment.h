// The environment variables of the program, and warnings about those that have no effect.
//
// For the main thread, before others start.
#pragma once

#include <map>
#include <string>
#include <vector>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace cairn::server {

using Environment = std::map<std::string, std::string>;

// The variables of this process whose names begin with CAIRN_, and HOME and XDG_CONFIG_HOME.
Environment process_environment();

// Empty if it isn't set. Without the line ends that `echo` and files from Windows leave behind.
std::string variable_text(const Environment& environment, const std::string& name);

// An option has a variable if its help names one; otherwise this is empty.
std::string variable_of(const CLI::Option& option);

// Sets an option from `source`, unless the command line has set it. Throws CLI::ValidationError.
void set_option(CLI::Option& option, const std::vector<std::string>& texts,
                const std::string& source);

// The same for each option of `command` that has a variable.
void read_variables(CLI::App& command, const Environment& environment);

// A line for each variable that no command of `program` reads, if it looks like one for `command`.
// With `reports_all` also for the others: a node has no use for them, but a script may.
std::vector<std::string> variable_warnings(const CLI::App& program, const CLI::App& command,
                                           const Environment& environment, bool reports_all);

// Throws CLI::ValidationError if such a variable looks like one for an option that isn't set. A
// node must not run without the token or the data directory that its operator has meant to give it.
void reject_misspelled_variables(const CLI::App& program, const CLI::App& command,
                                 const Environment& environment);

}  // namespace cairn::server
