// Operands and options that several commands have. For the main thread, before others start. A
// variable that an option sets must outlive the CLI::App.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "server/base/parse_result.h"
#include "server/client/api/encoding.h"
#include "server/client/files/folder_options.h"
#include "server/settings/cli_option.h"

namespace cairn::client {

using server::add_choice;
using server::add_option;

inline constexpr const char* exit_statuses =
    "Exit status: 0 success, 1 rejected or failed, 2 invalid command line, 3 not found,\n"
    "4 condition not met, 5 unavailable (nothing was changed), 6 unknown (the change may or\n"
    "may not have been applied).";
inline constexpr const char* at_help =
    "Read the data as it was then: at an index, at a time such as\n14:05, or so long ago, such as "
    "10m";

inline constexpr const char* moment_help =
    "A MOMENT is an index (1234), a time (14:05, '2026-12-26 14:05' or RFC 3339), or a duration\n"
    "that means so long ago (10m).\n\n";

inline constexpr const char* plan_help =
    "It prints the changes, then writes without asking. Locks and leases are left out.\n\n";

template <class Value>
using FlagParser = std::function<server::Expected<Value>(const std::string&)>;

FlagParser<std::chrono::milliseconds> duration_up_to(std::chrono::milliseconds longest);
server::Expected<std::string> parse_token_name(const std::string& text);
// For the commands that run a plan.
void add_restore_ttls(CLI::App& app, bool& restores_ttls);
// An index, which requests carry as text.
FlagParser<std::string> index_from(std::uint64_t lowest);
server::Expected<std::string> parse_ttl(const std::string& text);
server::Expected<std::string> parse_common_name(const std::string& text);
server::Expected<std::string> parse_store_name(const std::string& text);
server::Expected<std::string> parse_context_name(const std::string& text);
server::Expected<std::string> any_text(const std::string& text);
// Returns `text` if it is valid, or else the error that it is not `expected`.
server::Expected<std::string> checked_text(const std::string& text, bool is_valid,
                                           const char* expected);

server::Expected<std::uint64_t> parse_count(const std::string& text);
// A size, or "none", which is 0.
server::Expected<std::uint64_t> parse_quota(const std::string& text);
server::Expected<std::string> parse_credentials_path(const std::string& text);

// Puts `details`, which end with an empty line, before the exit statuses in the help.
void add_details(CLI::App& command, const std::string& details);

// An option that can be repeated. Unlike server::add_list, it keeps commas and spaces.
void add_repeated(CLI::App& command, const std::string& option, const std::string& type_name,
                  std::vector<std::string>& texts, const std::string& help);
// COMMAND, which must be the last operand.
void add_program(CLI::App& command, std::vector<std::string>& words);
// --consistency and --min-index.
void add_consistency(CLI::App& command, Consistency& consistency);
void add_index(CLI::App& command, std::string& if_match);
void add_idempotency_key(CLI::App& command, std::string& key);
// -m and --comment.
void add_comment(CLI::App& command, std::string& comment);
CLI::Option& add_stop_timeout(CLI::App& command, std::chrono::milliseconds& timeout);
void add_profiles(CLI::App& command, std::vector<std::string>& profiles);
void add_defaults(CLI::App& command, std::vector<std::string>& folders);
// --keep-case and --allow.
void add_variable_flags(CLI::App& command, bool& keeps_case, std::vector<std::string>& allowed);
void add_exclude(CLI::App& command, FolderOptions& options);
void add_use_umask(CLI::App& command, bool& uses_umask);

// Adds the slash that keeps `app` from reaching into `app2/`.
std::string as_folder(const std::string& prefix);

// These throw CLI::ValidationError.
void reject_if(bool is_invalid, const char* message);
void check_name(const std::string& operand, const std::string& name, bool may_be_empty);
// Returns the folder of `prefix`, and then those of --defaults, the one that counts most first.
std::vector<std::string> folders_by_precedence(const std::string& prefix,
                                               const std::vector<std::string>& defaults);
void check_exclude_patterns(const FolderOptions& options);

void add_validate(CLI::App& app, bool& validates);

}  // namespace cairn::client
