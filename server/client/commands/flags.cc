#include "server/client/commands/flags.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "fsm/access/tokens.h"
#include "fsm/attribution.h"
#include "fsm/stores/catalog.h"
#include "fsm/text.h"
#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/terminal/text.h"
#include "server/settings/operand_list.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;

server::Expected<std::string> parse_key(const std::string& key) {
    const bool visible =
        std::ranges::all_of(key, [](char letter) { return letter > ' ' && letter < 0x7f; });
    if (key.empty() || key.size() > 255 || !visible) {
        return server::parse_error("must be 1 to 255 ASCII characters without spaces");
    }
    return server::Expected<std::string>(key);
}

server::Expected<std::string> parse_comment(const std::string& text) {
    if (text.size() > fsm::comment_bytes_max) {
        return server::parse_error("has " + std::to_string(text.size()) + " bytes; the limit is " +
                                   std::to_string(fsm::comment_bytes_max));
    }
    return checked_text(text, fsm::is_valid_utf8(text), "UTF-8");
}

}  // namespace

FlagParser<milliseconds> duration_up_to(milliseconds longest) {
    return [longest](const std::string& text) -> server::Expected<milliseconds> {
        const std::int64_t longest_ns = longest.count() * server::ns_per_ms;
        const std::optional<std::int64_t> ns = server::parse_duration(text);
        if (!ns || *ns < server::ns_per_ms || *ns > longest_ns) {
            return server::parse_error(server::in_quotes(text) + " is not a duration from 1ms to " +
                                       server::format_duration(longest_ns));
        }
        return milliseconds(*ns / server::ns_per_ms);
    };
}

FlagParser<std::string> index_from(std::uint64_t lowest) {
    return [lowest](const std::string& text) -> server::Expected<std::string> {
        const auto number = server::whole_number<std::uint64_t>(lowest, UINT64_MAX)(text);
        return number ? server::Expected<std::string>(std::to_string(*number)) : number.error();
    };
}

server::Expected<std::string> parse_common_name(const std::string& text) {
    return checked_text(text,
                        !text.empty() && text.size() <= fsm::token_certificate_bytes_max &&
                            fsm::is_valid_utf8(text),
                        "a common name; use 1 to 256 bytes of UTF-8");
}

server::Expected<std::string> parse_ttl(const std::string& text) {
    return checked_text(text, server::parse_duration(text).has_value(), "a duration such as 30s");
}

server::Expected<std::string> parse_store_name(const std::string& text) {
    return checked_text(text, fsm::is_store_name(text),
                        "the name of a store; use 1 to 63 lower-case letters, digits and "
                        "hyphens, with no hyphen at either end");
}

server::Expected<std::string> parse_context_name(const std::string& text) {
    return checked_text(text, !text.empty() && text.size() <= 100 && is_plain_text(text, ""),
                        "a valid name; use 1 to 100 bytes of UTF-8 without control characters");
}

server::Expected<std::string> any_text(const std::string& text) {
    return server::Expected<std::string>(text);
}

server::Expected<std::string> checked_text(const std::string& text, bool is_valid,
                                           const char* expected) {
    return is_valid ? any_text(text)
                    : server::parse_error(server::in_quotes(text) + " is not " + expected);
}

// Standard input belongs to values and commands.
server::Expected<std::string> parse_credentials_path(const std::string& text) {
    if (text == "-") {
        return server::parse_error("must be a file; for standard input, write /dev/stdin");
    }
    return server::parse_path(text);
}

server::Expected<std::uint64_t> parse_count(const std::string& text) {
    return server::whole_number<std::uint64_t>(0, UINT64_MAX)(text);
}

server::Expected<std::uint64_t> parse_quota(const std::string& text) {
    return text == "none" ? server::Expected<std::uint64_t>(0) : server::parse_byte_size(text);
}

void add_details(CLI::App& command, const std::string& details) {
    command.footer(details + exit_statuses);
}

void add_repeated(CLI::App& command, const std::string& option, const std::string& type_name,
                  std::vector<std::string>& texts, const std::string& help) {
    // Not the texts that it is called with: newer versions of CLI11 add "%%" to a lone "{}".
    CLI::callback_t read = [&command, option, &texts](const CLI::results_t&) {
        texts = command.get_option(option)->results();
        return true;
    };
    command.add_option(option, std::move(read), help)
        ->type_name(type_name)
        ->allow_extra_args(false)
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
}

void add_program(CLI::App& command, std::vector<std::string>& words) {
    server::add_operand_list(
        command, "COMMAND", [&words](std::string word) { words.push_back(std::move(word)); },
        "Command with its arguments, after --")
        .required();
}

void add_consistency(CLI::App& command, Consistency& consistency) {
    add_choice(command, "--consistency", "linearizable|local|lease", consistency.level,
               "Read consistency\n[default linearizable]");
    add_option(command, "--min-index", "INDEX", consistency.min_index, index_from(0),
               "Wait until the node has applied this index");
}

void add_index(CLI::App& command, std::string& if_match) {
    add_option(command, "--index", "INDEX", if_match, index_from(1),
               "Fail unless the value has this index");
}

void add_idempotency_key(CLI::App& command, std::string& key) {
    add_option(command, "--idempotency-key", "KEY", key, parse_key,
               "Apply the change only once, even if you repeat the command with\n"
               "this key\n[default a new key for each run]");
}

void add_comment(CLI::App& command, std::string& comment) {
    add_option(command, "--comment,-m", "TEXT", comment, parse_comment,
               "Say why, in up to 500 bytes. cairn changes shows the comment");
}

CLI::Option& add_stop_timeout(CLI::App& command, milliseconds& timeout) {
    return add_option(
        command, "--stop-timeout", "DURATION", timeout, duration_up_to(std::chrono::hours(1)),
        "How long the command has from the signal to end until SIGKILL\n[default 10s]");
}

void add_profiles(CLI::App& command, std::vector<std::string>& profiles) {
    server::add_list(command, "--profile", "NAME", profiles, any_text,
                     "Also apply the file's documents for this Spring profile. Can be\nrepeated")
        .check([](const std::string& text) {
            // The cause is most likely a variable of the shell that isn't set.
            return text.find_first_not_of(", ") == std::string::npos ? "must not be empty" : "";
        });
}

void add_defaults(CLI::App& command, std::vector<std::string>& folders) {
    add_repeated(command, "--defaults", "PREFIX", folders,
                 "Also use the values of this folder, unless PREFIX has them. Can be\n"
                 "repeated; a later folder overrides an earlier one");
}

std::vector<std::string> folders_by_precedence(const std::string& prefix,
                                               const std::vector<std::string>& defaults) {
    std::vector<std::string> folders{as_folder(prefix)};
    for (auto folder = defaults.rbegin(); folder != defaults.rend(); ++folder) {
        check_name("--defaults", *folder, false);
        folders.push_back(as_folder(*folder));
    }
    return folders;
}

void add_variable_flags(CLI::App& command, bool& keeps_case, std::vector<std::string>& allowed) {
    command.add_flag("--keep-case", keeps_case,
                     "Don't turn names into capitals, for variables such as TF_VAR_region");
    server::add_list(command, "--allow", "VARIABLE", allowed, any_text,
                     "Let a value set this variable, although it controls what programs\n"
                     "load or trust, such as PATH or LD_PRELOAD. Can be repeated");
}

void add_exclude(CLI::App& command, FolderOptions& options) {
    add_repeated(command, "--exclude", "PATTERN", options.excluded,
                 "Skip the files or settings that match this pattern, as in\n"
                 ".gitignore or .cairnignore. Can be repeated");
    command.add_flag("--include-ignored", options.includes_ignored,
                     "In a folder, treat the files that git ignores like all others");
}

void add_use_umask(CLI::App& command, bool& uses_umask) {
    command.add_flag("--use-umask", uses_umask,
                     "Let other users read new files, as far as the umask allows\n"
                     "[default only you can read them]");
}

std::string as_folder(const std::string& prefix) {
    return prefix.empty() || prefix.ends_with('/') ? prefix : prefix + '/';
}

void reject_if(bool is_invalid, const char* message) {
    if (is_invalid) {
        throw CLI::ValidationError(message);
    }
}

void check_name(const std::string& operand, const std::string& name, bool may_be_empty) {
    if (name.size() > fsm::any_name_bytes_max || (name.empty() && !may_be_empty)) {
        throw CLI::ValidationError(
            operand, server::in_quotes(name) + " is not a valid name; use 1 to 4096 bytes");
    }
}

void check_exclude_patterns(const FolderOptions& options) {
    for (const std::string& pattern : options.excluded) {
        if (const auto fault = exclusion_fault(options.directory, pattern)) {
            throw CLI::ValidationError("--exclude", *fault);
        }
    }
}

void add_validate(CLI::App& app, bool& validates) {
    app.add_flag(
        "--validate", validates,
        "Write nothing if JSON, YAML, TOML or a flag has broken syntax\n[default only warn]");
}

server::Expected<std::string> parse_token_name(const std::string& text) {
    return text.empty() ? server::parse_error("the name is empty") : any_text(text);
}

void add_restore_ttls(CLI::App& app, bool& restores_ttls) {
    app.add_flag("--restore-ttls,!--no-restore-ttls", restores_ttls,
                 "Include values with a TTL or a lease, or leave them alone, as for a\nfolder with "
                 "heartbeats [default include]");
}

}  // namespace cairn::client
