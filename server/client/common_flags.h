// The arguments and options that the commands for a running cluster share. Only for flags.h.
//
// For the main thread, before others start. `options` must outlive the CLI::App.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "server/base/parse_result.h"
#include "server/client/options.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace cairn::client {

inline constexpr const char* exit_statuses =
    "Exit status: 0 success, 1 rejected or failed, 2 invalid command line, 3 not found,\n"
    "4 condition not met, 5 unavailable (nothing was changed), 6 unknown (the change may or\n"
    "may not have been applied).";
inline constexpr const char* at_help =
    "Read the data as it was then: at an index, at a time such as\n14:05, or so long ago, such as "
    "10m";

template <class Value>
using FlagParser = std::function<server::ParseResult<Value>(const std::string&)>;

FlagParser<std::chrono::milliseconds> duration_up_to(std::chrono::milliseconds longest);
// An index, which requests carry as text.
FlagParser<std::string> index_from(std::uint64_t lowest);
server::ParseResult<std::string> parse_ttl(const std::string& text);
server::ParseResult<std::string> parse_store_name(const std::string& text);
server::ParseResult<std::string> any_text(const std::string& text);

// Adds a command with --endpoint and the other common options.
CLI::App& add(Verb verb, CLI::App& parent, const std::string& name, const std::string& help,
              Options& options);
void add_name(CLI::App& command, Options& options);
void add_prefix(CLI::App& command, Options& options, const std::string& help);
// An option that can be repeated. Unlike server::add_list, it keeps commas and spaces.
void add_repeated(CLI::App& command, const std::string& option, const std::string& type_name,
                  std::vector<std::string>& texts, const std::string& help);
// COMMAND, which must be the last operand.
void add_program(CLI::App& command, Options& options);
// --consistency and --min-index.
void add_read(CLI::App& command, Options& options);
// `moment` gets the text for requests, and options.notes what a local time was taken for.
CLI::Option& add_moment(CLI::App& command, const std::string& option, std::string& moment,
                        Options& options, const std::string& help);

// changes, undo, revert and forget.
void add_history_commands(CLI::App& app, Options& options);
// Commands between values and files or programs: watch, events, export, import, sync and run.
void add_file_commands(CLI::App& app, Options& options);
// backup, status, members, token and store.
void add_cluster_commands(CLI::App& app, Options& options);

}  // namespace cairn::client
