#include "server/client/common_flags.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>

#include "fsm/catalog.h"
#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/flags.h"
#include "server/client/programs/variables.h"
#include "server/settings/cli_option.h"
#include "server/settings/operand_list.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

using server::add_choice;
using server::add_option;
using server::in_quotes;
using server::ns_per_ms;
using server::parse_error;
using server::ParseResult;
using std::chrono::milliseconds;

// Shorter than the time for which nodes keep outcomes, so that retries stay safe to the end.
constexpr milliseconds timeout_max{300'000};
constexpr milliseconds stream_timeout{60'000};

// Standard input belongs to values and commands.
ParseResult<std::string> parse_credentials_path(const std::string& text) {
    if (text == "-") {
        return parse_error("must be a file; for standard input, write /dev/stdin");
    }
    return server::parse_path(text);
}

void check_curl(const Options& options) {
    const Verb verb = options.verb;
    if (verb == Verb::lock || verb == Verb::elect || verb == Verb::edit ||
        verb == Verb::import_values || verb == Verb::usage || options.in_batches ||
        verb == Verb::undo || verb == Verb::revert || verb == Verb::run || verb == Verb::top ||
        !options.directory.empty() || !options.on_update.empty() || options.restored_index != 0 ||
        options.from_etcd || verb == Verb::restore_store) {
        throw CLI::ValidationError("--curl", "can't show a command that sends several requests");
    }
    if ((verb == Verb::watch || verb == Verb::events) && options.limit != 0) {
        throw CLI::ValidationError("--curl", "can't be used with --count");
    }
}

void finish_name(const CLI::App& command, Options& options) {
    const std::string argument = command.get_option_no_throw("NAME") != nullptr ? "NAME" : "PREFIX";
    if (options.is_name_base64) {
        const std::string text = std::exchange(options.name, {});
        if (!server::decode_base64(text, options.name)) {
            throw CLI::ValidationError(argument,
                                       in_quotes(text) + " is not standard base64 with padding");
        }
    }
    if (options.name.size() > fsm::any_name_bytes_max ||
        (options.name.empty() && argument == "NAME" && !options.is_prefix)) {
        throw CLI::ValidationError(
            argument, in_quotes(options.name) + " is not a valid name; use 1 to 4096 bytes");
    }
}

void check_allowed_variables(const Options& options) {
    for (const std::string& name : options.allowed_variables) {
        if (name.empty() || variable_name(name, options.keep_case) != name) {
            throw CLI::ValidationError(
                "--allow", in_quotes(name) + " is not the name of a variable" +
                               (options.keep_case ? "" : " in capitals") + ", such as PATH");
        }
    }
}

void check_exclude_patterns(const Options& options) {
    for (const std::string& pattern : options.excluded) {
        if (const std::string fault = exclusion_fault(options.directory, pattern); !fault.empty()) {
            throw CLI::ValidationError("--exclude", fault);
        }
    }
}

void finish_history(Options& options) {
    // Most likely a variable of the shell that isn't set.
    if (options.verb == Verb::revert && options.name.empty() && !options.reverts_all) {
        throw CLI::ValidationError("PREFIX", "name a folder, or revert every value with --all");
    }
    const std::optional<server::Moment> since = server::parse_moment(options.since, 0);
    const std::optional<server::Moment> until = server::parse_moment(options.until, 0);
    if (since && until && since->utc_ns.has_value() == until->utc_ns.has_value() &&
        (since->index > until->index || since->utc_ns > until->utc_ns)) {
        throw CLI::ValidationError("--since", "is later than --until; swap them");
    }
    if (options.verb == Verb::changes) {
        options.keys_only = !options.with_diff && !options.json;
    }
}

// Checks that need more than one option.
void finish(const CLI::App& command, Options& options) {
    const Verb verb = options.verb;
    options.has_timeout = command.count("--timeout") > 0;
    if (verb == Verb::watch || verb == Verb::events) {
        options.timeout = options.has_timeout ? options.timeout : stream_timeout;
    }
    finish_name(command, options);
    // So that `app` doesn't reach into `app2/`.
    const bool is_folder = verb == Verb::run || verb == Verb::import_values ||
                           verb == Verb::revert || !options.directory.empty();
    if (is_folder && !options.name.empty() && !options.name.ends_with('/')) {
        options.name += '/';
    }
    finish_history(options);
    check_allowed_variables(options);
    check_exclude_patterns(options);
    options.has_stop_timeout =
        (verb == Verb::run || verb == Verb::watch) && command.count("--stop-timeout") > 0;
    if (verb == Verb::remove && options.dry_run) {
        options.atomic = !options.in_batches;
        options.in_batches = true;
    }
    // Most likely a variable of the shell that isn't set.
    if (verb == Verb::sync && options.prune && options.name.empty()) {
        throw CLI::ValidationError("--prune",
                                   "needs a PREFIX, or it would delete all other values");
    }
    if (verb == Verb::transact) {
        options.source = options.value.empty() || options.value == "-" ? ValueSource::standard_input
                                                                       : ValueSource::file;
    }
    if (verb == Verb::set || verb == Verb::update) {
        if (command.count("--file") > 0) {
            if (options.value.empty()) {
                throw CLI::ValidationError("--file", "the path is empty");
            }
            options.source = ValueSource::file;
        } else if (command.count("VALUE") == 0) {
            throw CLI::ValidationError(
                "VALUE", "is missing; give a text, - for standard input, or --file FILE");
        } else if (options.value == "-") {
            options.source = ValueSource::standard_input;
        }
    }
    if ((verb == Verb::lock || verb == Verb::elect) && options.ttl.empty()) {
        options.ttl = "15s";
    }
    if (verb == Verb::restore_store && options.backup_file.empty() && !options.from_etcd) {
        throw CLI::ValidationError("FILE", "is missing; name a backup, or use --from-etcd");
    }
    if (options.curl) {
        check_curl(options);
    }
    if (verb == Verb::update && options.if_match.empty()) {
        options.if_match = "*";
    }
    if (verb == Verb::create_token && !options.admin && !options.backup &&
        options.readable.empty() && options.writable.empty()) {
        throw CLI::ValidationError(
            "the token would allow nothing; add --read, --write, --backup or --admin");
    }
    options.is_prefix = options.is_prefix || verb == Verb::list || verb == Verb::export_values;
}

}  // namespace

FlagParser<milliseconds> duration_up_to(milliseconds longest) {
    return [longest](const std::string& text) -> ParseResult<milliseconds> {
        const std::int64_t longest_ns = longest.count() * ns_per_ms;
        const std::optional<std::int64_t> ns = server::parse_duration(text);
        if (!ns || *ns < ns_per_ms || *ns > longest_ns) {
            return parse_error(in_quotes(text) + " is not a duration from 1ms to " +
                               server::format_duration(longest_ns));
        }
        return milliseconds(*ns / ns_per_ms);
    };
}

FlagParser<std::string> index_from(std::uint64_t lowest) {
    return [lowest](const std::string& text) -> ParseResult<std::string> {
        const auto number = server::whole_number<std::uint64_t>(lowest, UINT64_MAX)(text);
        return number ? ParseResult<std::string>(std::to_string(*number)) : number.error();
    };
}

ParseResult<std::string> parse_ttl(const std::string& text) {
    if (!server::parse_duration(text)) {
        return parse_error(in_quotes(text) + " is not a duration such as 30s");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_store_name(const std::string& text) {
    if (!fsm::is_store_name(text)) {
        return parse_error(in_quotes(text) +
                           " is not the name of a store; use 1 to 63 lower-case letters, digits "
                           "and hyphens, with no hyphen at either end");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> any_text(const std::string& text) {
    return ParseResult<std::string>(text);
}

CLI::App& add(Verb verb, CLI::App& parent, const std::string& name, const std::string& help,
              Options& options) {
    const bool is_stream = verb == Verb::watch || verb == Verb::events;
    CLI::App& command = *parent.add_subcommand(name, help);
    command.footer(exit_statuses);
    command.option_defaults()->group("Common options");
    server::add_list(
        command, "--endpoint", "HOST:PORT", options.endpoints,
        [&options](const std::string& text) { return parse_endpoint(text, options); },
        "Node to use. Repeat the option or separate nodes with commas: if\n"
        "one can't respond, the next is tried. Write https:// before a node\n"
        "that uses TLS\n"
        "[CAIRN_ENDPOINT, default 127.0.0.1:8080]");
    add_option(command, "--ca", "FILE", options.ca, parse_credentials_path,
               "PEM file with the CAs to trust for https:// nodes\n"
               "[CAIRN_CA, default those of this machine]");
    add_option(command, "--client-cert", "FILE", options.certificate, parse_credentials_path,
               "PEM file with a client certificate for https:// nodes\n[CAIRN_CLIENT_CERT]");
    add_option(command, "--client-key", "FILE", options.key, parse_credentials_path,
               "PEM file with the key of --client-cert\n[CAIRN_CLIENT_KEY, default the same file]");
    add_option(command, "--token-file", "FILE", options.token_file, parse_credentials_path,
               "File with the access token. The environment variable CAIRN_TOKEN\n"
               "can contain the token itself");
    if (!manages_stores(verb)) {
        add_option(command, "--store", "STORE-NAME", options.store, parse_store_name,
                   "Store to use\n[CAIRN_STORE, default that of the token, or the default store]");
    }
    add_option(command, "--timeout", "DURATION", options.timeout, duration_up_to(timeout_max),
               is_stream ? "How long to look for a working node after a disconnect\n[default 60s]"
               : verb == Verb::restore_store
                   ? "Time for each part of the upload, including retries\n[default 10s]"
               : verb == Verb::backup
                   ? "Time until the download begins, including retries\n[default 10s to find a "
                     "node, and 5m for it to write the file]"
                   : "Time for the command, including retries\n[default 10s]");
    command.add_flag("--json", options.json, "Print JSON, one object per line");
    command.add_flag("--curl", options.curl,
                     "Print the equivalent curl command instead of running this one");
    command.option_defaults()->group("Options");
    command.callback([&command, &options, verb] {
        if (command.get_subcommands().empty()) {  // otherwise it's `members`, and theirs has run
            options.verb = verb;
            finish(command, options);
        }
    });
    return command;
}

void add_name(CLI::App& command, Options& options) {
    add_option(command, "NAME", "", options.name, any_text, "Name of the value").required();
    command.add_flag("--name-base64", options.is_name_base64,
                     "NAME is in base64, for example because it has a NUL byte");
}

void add_prefix(CLI::App& command, Options& options, const std::string& help) {
    add_option(command, "PREFIX", "", options.name, any_text, help);
    command.add_flag("--name-base64", options.is_name_base64,
                     "PREFIX is in base64, for example because it has a NUL byte");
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

void add_program(CLI::App& command, Options& options) {
    server::add_operand_list(
        command, "COMMAND",
        [&options](std::string word) { options.command.push_back(std::move(word)); },
        "Command with its arguments, after --")
        .required();
}

void add_read(CLI::App& command, Options& options) {
    add_choice(command, "--consistency", "linearizable|local|lease", options.consistency,
               "Read consistency\n[default linearizable]");
    add_option(command, "--min-index", "INDEX", options.min_index, index_from(0),
               "Wait until the node has applied this index");
}

}  // namespace cairn::client
