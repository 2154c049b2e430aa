#include "server/client/flags.h"

#include <algorithm>
#include <utility>

#include <CLI/CLI.hpp>

#include "fsm/text.h"
#include "fsm/tokens.h"
#include "server/base/base64.h"
#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/settings/cli_option.h"
#include "server/settings/initial_cluster.h"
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
constexpr milliseconds wait_max{60'000};
constexpr milliseconds stream_timeout{60'000};
constexpr milliseconds lock_wait_max = std::chrono::hours(24 * 365);

constexpr const char* exit_statuses =
    "Exit status: 0 success, 1 rejected or failed, 2 invalid command line, 3 not found,\n"
    "4 condition not met, 5 unavailable (nothing was changed), 6 unknown (the change may or\n"
    "may not have been applied).";

auto duration_up_to(milliseconds longest) {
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

ParseResult<std::string> parse_ttl(const std::string& text) {
    if (!server::parse_duration(text)) {
        return parse_error(in_quotes(text) + " is not a duration such as 30s");
    }
    return ParseResult<std::string>(text);
}

// Shorter ones would be lost with each change of the leader.
ParseResult<std::string> parse_lock_ttl(const std::string& text) {
    constexpr std::int64_t shortest_ns = 1000 * ns_per_ms;
    const std::optional<std::int64_t> ttl_ns = server::parse_duration(text);
    if (!ttl_ns || *ttl_ns < shortest_ns) {
        return parse_error(in_quotes(text) + " is not a duration of at least 1s");
    }
    return ParseResult<std::string>(text);
}

// An index, which requests carry as text.
auto index_from(std::uint64_t lowest) {
    return [lowest](const std::string& text) -> ParseResult<std::string> {
        const auto number = server::whole_number<std::uint64_t>(lowest, UINT64_MAX)(text);
        return number ? ParseResult<std::string>(std::to_string(*number)) : number.error();
    };
}

ParseResult<std::string> parse_key(const std::string& key) {
    const bool visible =
        std::ranges::all_of(key, [](char letter) { return letter > ' ' && letter < 0x7f; });
    if (key.empty() || key.size() > 255 || !visible) {
        return parse_error("must be 1 to 255 ASCII characters without spaces");
    }
    return ParseResult<std::string>(key);
}

ParseResult<std::string> parse_member_id(const std::string& text) {
    const ParseResult<std::uint64_t> id = server::parse_node_id(text);
    return id ? ParseResult<std::string>(std::to_string(*id)) : id.error();
}

ParseResult<std::string> parse_member_address(const std::string& text) {
    const auto address = server::parse_address(text, server::PortZero::refused);
    return address ? ParseResult<std::string>(address->text()) : address.error();
}

ParseResult<std::string> parse_token_name(const std::string& text) {
    if (text.size() > fsm::token_name_bytes_max || !fsm::valid_name(text)) {
        return parse_error(in_quotes(text) +
                           " is not a valid name; use 1 to 100 bytes of UTF-8 without control "
                           "characters");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_common_name(const std::string& text) {
    if (text.empty() || text.size() > fsm::token_certificate_bytes_max ||
        !fsm::is_valid_utf8(text)) {
        return parse_error(in_quotes(text) + " is not a common name; use 1 to 256 bytes of UTF-8");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_token_id(const std::string& text) {
    if (text.size() != 16 || text.find_first_not_of("0123456789abcdef") != std::string::npos) {
        return parse_error(
            in_quotes(text) +
            " is not the id of a token, 16 hexadecimal digits; see cairn token list");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> any_text(const std::string& text) {
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_shell_command(const std::string& text) {
    if (text.empty()) {
        return parse_error("the command is empty");
    }
    return ParseResult<std::string>(text);
}

// Standard input belongs to values and commands.
ParseResult<std::string> parse_credentials_path(const std::string& text) {
    if (text == "-") {
        return parse_error("must be a file; for standard input, write /dev/stdin");
    }
    return server::parse_path(text);
}

// `cairn members --endpoint A remove 3`: the option counts as given to `remove`, so that the
// environment doesn't override it.
void inherit_options(CLI::App& command) {
    for (const CLI::Option* given : command.get_parent()->get_options()) {
        CLI::Option* const own = command.get_option_no_throw(given->get_name());
        if (given->count() == 0 || own == nullptr) {
            continue;
        }
        if (own->count() > 0) {
            throw CLI::ValidationError(given->get_name(), "given more than once");
        }
        own->add_result(given->results());
    }
}

void check_curl(const Options& options) {
    const Verb verb = options.verb;
    if (verb == Verb::lock || verb == Verb::elect || verb == Verb::edit ||
        verb == Verb::import_values || verb == Verb::usage || options.in_batches ||
        !options.on_update.empty() || options.restored_index != 0 || options.from_etcd) {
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

// Checks that need more than one option.
void finish(const CLI::App& command, Options& options) {
    const Verb verb = options.verb;
    options.has_timeout = command.count("--timeout") > 0;
    if (verb == Verb::watch || verb == Verb::events) {
        options.timeout = options.has_timeout ? options.timeout : stream_timeout;
    }
    finish_name(command, options);
    if (verb == Verb::transact) {
        options.source = options.value.empty() || options.value == "-" ? ValueSource::standard_input
                                                                       : ValueSource::file;
    }
    if (verb == Verb::set || verb == Verb::update) {
        if (command.count("--file") > 0) {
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
    add_option(command, "--timeout", "DURATION", options.timeout, duration_up_to(timeout_max),
               is_stream ? "How long to look for a working node after a disconnect\n[default 60s]"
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
            inherit_options(command);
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

void add_read(CLI::App& command, Options& options) {
    add_choice(command, "--consistency", "linearizable|local|lease", options.consistency,
               "Read consistency\n[default linearizable]");
    add_option(command, "--min-index", "INDEX", options.min_index, index_from(0),
               "Wait until the node has applied this index");
}

void add_index(CLI::App& command, Options& options) {
    add_option(command, "--index", "INDEX", options.if_match, index_from(1),
               "Fail unless the value has this index");
}

void add_key(CLI::App& command, Options& options) {
    add_option(command, "--idempotency-key", "KEY", options.idempotency_key, parse_key,
               "Apply the change only once, even if you repeat the command with\n"
               "this key\n[default a new key for each run]");
}

void add_reads(CLI::App& app, Options& options) {
    CLI::App& get = *add(Verb::get, app, "get", "Print a value", options).group("Values");
    add_name(get, options);
    add_read(get, options);
    add_option(get, "--output,-o", "FILE", options.output, server::parse_path,
               "Write the value to this file; - is standard output");
    CLI::Option& after =
        add_option(get, "--after", "INDEX", options.after_index, index_from(0),
                   "Wait until the value has another index than this; needs --wait");
    CLI::Option& wait =
        add_option(get, "--wait", "DURATION", options.wait, duration_up_to(wait_max),
                   "How long to wait for a change, up to 60s; exit status 4 if there\nis none");
    after.needs(&wait);
    wait.needs(&after);

    CLI::App& list =
        *add(Verb::list, app, "list", "List values in name order", options).group("Values");
    add_prefix(list, options, "List only names that start with this");
    add_read(list, options);
    add_option(list, "--limit", "N", options.limit,
               server::whole_number<std::uint64_t>(0, UINT64_MAX),
               "Maximum number of values\n[default all]");
    list.add_flag("--keys-only", options.keys_only, "Print only the names");
    list.alias("ls");

    CLI::App& usage = add(Verb::usage, app, "usage",
                          "Show the size of the data and of its folders, largest first", options);
    usage.group("Values");
    add_prefix(usage, options, "Count only names that start with this");
    add_read(usage, options);

    CLI::App& history = add(Verb::history, app, "history",
                            "Show the latest versions of a value, also of a deleted one", options);
    history.group("Values");
    add_name(history, options);
    add_option(history, "--restore", "INDEX", options.restored_index,
               server::whole_number<std::uint64_t>(1, UINT64_MAX),
               "Set the value to its version with this index again. An existing\nvalue keeps its "
               "expiry and lease");
    add_option(history, "--ttl", "DURATION", options.ttl, parse_ttl,
               "Expire the restored value after this time instead")
        .needs("--restore");
    history
        .add_flag("--keep-expiry", options.keep_expiry,
                  "Fail if the value is deleted, instead of restoring it without expiry")
        ->needs("--restore")
        ->excludes("--ttl");
}

void add_writes(CLI::App& app, Options& options) {
    CLI::App& set = add(Verb::set, app, "set", "Create or replace a value", options);
    CLI::App& update = add(Verb::update, app, "update", "Replace an existing value", options);
    for (CLI::App* write : {&set, &update}) {
        write->group("Values");
        write->footer(
            "If NAME or VALUE starts with a dash, put -- before it: cairn set -- NAME -5\n" +
            std::string(exit_statuses));
        add_name(*write, options);
        CLI::Option& value = add_option(*write, "VALUE", "", options.value, any_text,
                                        "Value to store; - reads it from standard input");
        add_option(*write, "--file", "FILE", options.value, any_text,
                   "Read the value from this file; - is standard input")
            .excludes(&value);
        add_option(*write, "--ttl", "DURATION", options.ttl, parse_ttl,
                   "Expire the value after this time, such as 30s or 1h30m\n[default never]");
        write
            ->add_flag("--keep-expiry", options.keep_expiry,
                       "Keep the expiry and the lease; the value must exist")
            ->excludes("--ttl");
        add_key(*write, options);
    }
    set.add_flag("--create", options.create, "Fail if the value already exists")
        ->excludes("--keep-expiry");
    add_index(update, options);
    CLI::App& remove = *add(Verb::remove, app, "delete", "Delete a value", options).group("Values");
    add_name(remove, options);
    add_index(remove, options);
    remove
        .add_flag("--prefix", options.is_prefix,
                  "Delete all values whose names start with NAME, at once")
        ->excludes("--index");
    add_key(remove, options);
    remove
        .add_flag("--batches", options.in_batches,
                  "Delete any number of values, in several steps instead of at once")
        ->needs("--prefix")
        ->excludes("--idempotency-key");
    set.alias("put");
    remove.alias("del")->alias("rm");

    CLI::App& transact = add(Verb::transact, app, "txn",
                             "Check, write, delete and read several values at once", options);
    transact.group("Values");
    transact.footer(
        "FILE has the body of POST /v1/txn:\n"
        "  {\"operations\":[{\"check\":{\"name\":\"a\",\"index\":4}},"
        "{\"put\":{\"name\":\"b\",\"value\":\"x\"}}]}\n\n" +
        std::string(exit_statuses));
    add_option(transact, "FILE", "", options.value, any_text,
               "File with the operations; - or nothing reads standard input");
    add_key(transact, options);
}

void add_locks(CLI::App& app, Options& options) {
    CLI::App& lock = add(Verb::lock, app, "lock", "Run a command while holding a lock", options);
    CLI::App& elect =
        add(Verb::elect, app, "elect", "Run a command while being the leader", options);
    for (CLI::App* command : {&lock, &elect}) {
        command->group("Locks");
        command->footer(
            "Exit status: that of COMMAND; 125 if the lock was lost or not obtained in time. "
            "COMMAND\n"
            "gets the index of the lock in CAIRN_LOCK_INDEX. It and all processes that it starts\n"
            "are ended before the lock is released or can expire.");
        add_name(*command, options);
    }
    add_option(elect, "VALUE", "", options.value, any_text, "What others see, such as an address")
        .required();
    add_option(lock, "--wait", "DURATION", options.wait, duration_up_to(lock_wait_max),
               "How long to wait for the lock\n[default 0s]");
    for (CLI::App* command : {&lock, &elect}) {
        add_option(*command, "--ttl", "DURATION", options.ttl, parse_lock_ttl,
                   "How long the lock stays if this process dies; it is renewed all\n"
                   "the time\n[default 15s]");
        command->add_option("COMMAND", options.command, "Command with its arguments, after --")
            ->required();
    }
}

void add_streams(CLI::App& app, Options& options) {
    CLI::App& watch =
        add(Verb::watch, app, "watch", "Print the current value, then every update", options);
    CLI::App& events = add(Verb::events, app, "events", "Print every change of a value", options);
    for (CLI::App* stream : {&watch, &events}) {
        stream->group("Values");
        add_name(*stream, options);
        stream->add_flag("--prefix", options.is_prefix,
                         "Follow all names that start with NAME; '' follows every name");
        add_option(*stream, "--cursor", "CURSOR", options.cursor, any_text,
                   "Resume after the message with this cursor");
        if (stream == &watch) {
            add_option(*stream, "--exec", "COMMAND", options.on_update, parse_shell_command,
                       "Run this shell command for the current value and for each update,\n"
                       "with the value on its standard input. CAIRN_NAME and CAIRN_INDEX\n"
                       "say which one; CAIRN_DELETED=1 that there is none");
            stream
                ->add_flag("--retry", options.retry,
                           "Repeat the command until it succeeds or the name has a newer\n"
                           "value, with pauses from 500ms to 30s")
                ->needs("--exec");
        }
        add_option(*stream, "--count", "N", options.limit,
                   server::whole_number<std::uint64_t>(0, UINT64_MAX),
                   "Exit after this many messages\n[default never]");
    }
}

void add_transfers(CLI::App& app, Options& options) {
    CLI::App& edit =
        *add(Verb::edit, app, "edit", "Change a value in your editor", options).group("Values");
    edit.footer(
        "Uses $VISUAL, $EDITOR or vi, and keeps the expiry and the lease. Saves only if\n"
        "nobody else has changed the value meanwhile.\n\n" +
        std::string(exit_statuses));
    add_name(edit, options);
    CLI::App& exporting =
        *add(Verb::export_values, app, "export", "Print values for cairn import", options)
             .group("Values");
    add_prefix(exporting, options, "Export only names that start with this");
    CLI::App& importing = *add(Verb::import_values, app, "import",
                               "Set values that cairn export printed, from standard input", options)
                               .group("Values");
    importing.add_flag("--replace", options.replace,
                       "Also replace values that exist\n[default keep them]");
    CLI::App& backup =
        *add(Verb::backup, app, "backup", "Download a backup of the cluster", options)
             .group("Cluster");
    add_option(backup, "FILE", "", options.output, server::parse_path,
               "File for cairn restore; replaced if it exists. The backup is streamed\nto a pipe, "
               "a device, or - for standard output")
        .required();
    add_read(backup, options);
    add_option(backup, "--from-etcd", "URL", options.from_etcd, server::parse_endpoint,
               "Make the backup from the keys and leases of this etcd, to move to\n"
               "Cairn. Uses --ca, --client-cert, --client-key and\nETCDCTL_USER=NAME:PASSWORD");
}

void add_cluster(CLI::App& app, Options& options) {
    add(Verb::status, app, "status", "Show the leader and the state of each member", options)
        .group("Cluster");
    CLI::App& members = add(Verb::members, app, "members", "List, add or remove members", options);
    members.group("Cluster")->require_subcommand(0, 1);
    CLI::App& added = add(Verb::add_member, members, "add", "Add a member", options);
    CLI::App& removed = add(Verb::remove_member, members, "remove", "Remove a member", options);
    CLI::App& lead = add(Verb::lead, members, "lead", "Move leadership to a member", options);
    for (CLI::App* command : {&added, &removed, &lead}) {
        add_option(*command, "ID", "", options.member_id, parse_member_id, "Id of the member")
            .required();
    }
    add_option(added, "ADDRESS", "", options.member_address, parse_member_address,
               "Raft address of the member, HOST:PORT")
        .required();
    added.add_flag("--learner", options.learner, "Never give it a vote");
}

// Names that start with this. Can be repeated; commas belong to the name.
void add_prefixes(CLI::App& command, const std::string& option, std::vector<std::string>& prefixes,
                  const std::string& help) {
    CLI::callback_t read = [&prefixes](const CLI::results_t& texts) {
        prefixes = texts;
        return true;
    };
    command.add_option(option, std::move(read), help)
        ->type_name("PREFIX")
        ->allow_extra_args(false)
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
}

void add_tokens(CLI::App& app, Options& options) {
    CLI::App& tokens =
        *app.add_subcommand("token", "Create, list or revoke access tokens")->group("Cluster");
    tokens.require_subcommand(1);
    CLI::App& create = add(Verb::create_token, tokens, "create",
                           "Create an access token and print it, this once", options);
    create.footer(
        "The first token must be an administrator's; from then on, clients need a token:\n"
        "  cairn token create admin --admin > admin.token\n"
        "A new file that takes the token is made private.\n\n" +
        std::string(exit_statuses));
    add_option(create, "TOKEN-NAME", "", options.token_name, parse_token_name,
               "For people, such as the name of its user")
        .required();
    add_prefixes(create, "--read", options.readable,
                 "Allow reading names that start with PREFIX; '' allows all.\nCan be repeated");
    add_prefixes(create, "--write", options.writable, "Also allow changing them, as above");
    add_option(create, "--max-bytes", "SIZE", options.max_bytes, server::parse_byte_size,
               "Don't let the token grow the data under each --write prefix beyond\n"
               "this size, such as 50MB\n[default no limit]")
        .needs("--write");
    create.add_flag("--backup", options.backup,
                    "Allow downloading backups, which contain all values");
    create.add_flag("--admin", options.admin, "Allow everything, including members and tokens");
    add_option(create, "--certificate", "COMMON_NAME", options.common_name, parse_common_name,
               "Also give its rights to client certificates with this common name,\n"
               "on nodes with --client-ca");
    add_option(create, "--ttl", "DURATION", options.ttl, parse_ttl,
               "Expire the token after this time, such as 12h or 90d\n[default never]");
    add(Verb::list_tokens, tokens, "list", "List the access tokens, without their secrets",
        options);
    CLI::App& revoke = add(Verb::revoke_token, tokens, "revoke", "Revoke an access token", options);
    add_option(revoke, "ID", "", options.token_id, parse_token_id, "Id of the token, from the list")
        .required();
}

}  // namespace

void add_commands(CLI::App& app, Options& options) {
    add_reads(app, options);
    add_writes(app, options);
    add_locks(app, options);
    add_streams(app, options);
    add_transfers(app, options);
    add_cluster(app, options);
    add_tokens(app, options);
    CLI::App& completion =
        *app.add_subcommand("completion", "Print a shell completion script")->group("Shell");
    completion.footer(
        "bash: source <(cairn completion bash)    (in ~/.bashrc)\n"
        "zsh:  source <(cairn completion zsh)     (in ~/.zshrc, after compinit)\n"
        "fish: cairn completion fish | source     (in ~/.config/fish/config.fish)");
    add_choice(completion, "SHELL", "bash|zsh|fish", options.shell, "Shell to complete commands in")
        .required();
    completion.callback([&options] { options.verb = Verb::completion; });
}

ParseResult<server::Endpoint> parse_endpoint(const std::string& text, Options& options) {
    const ParseResult<server::Endpoint> endpoint = server::parse_endpoint(text);
    if (endpoint && !endpoint->address.is_loopback() && text.find("://") == std::string::npos) {
        options.ambiguous_endpoint = text;
    }
    return endpoint;
}

}  // namespace cairn::client
