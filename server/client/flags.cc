#include "server/client/flags.h"

#include <algorithm>
#include <utility>

#include <CLI/CLI.hpp>

#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/common_flags.h"
#include "server/settings/cli_option.h"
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

constexpr milliseconds wait_max{60'000};
constexpr milliseconds lock_wait_max = std::chrono::hours(24 * 365);

// Shorter ones would be lost with each change of the leader.
ParseResult<std::string> parse_lock_ttl(const std::string& text) {
    constexpr std::int64_t shortest_ns = 1000 * ns_per_ms;
    const std::optional<std::int64_t> ttl_ns = server::parse_duration(text);
    if (!ttl_ns || *ttl_ns < shortest_ns) {
        return parse_error(in_quotes(text) + " is not a duration of at least 1s");
    }
    return ParseResult<std::string>(text);
}

ParseResult<std::string> parse_key(const std::string& key) {
    const bool visible =
        std::ranges::all_of(key, [](char letter) { return letter > ' ' && letter < 0x7f; });
    if (key.empty() || key.size() > 255 || !visible) {
        return parse_error("must be 1 to 255 ASCII characters without spaces");
    }
    return ParseResult<std::string>(key);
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
    add_moment(get, "--at", options.at, options, at_help).excludes(&after);

    CLI::App& list =
        *add(Verb::list, app, "list", "List values in name order", options).group("Values");
    add_prefix(list, options, "List only names that start with this");
    add_read(list, options);
    add_option(list, "--limit", "N", options.limit,
               server::whole_number<std::uint64_t>(0, UINT64_MAX),
               "Maximum number of values\n[default all]");
    list.add_flag("--keys-only", options.keys_only, "Print only the names");
    add_moment(list, "--at", options.at, options, at_help);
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
    remove.add_flag("--dry-run", options.dry_run, "Only show what --prefix would delete")
        ->needs("--prefix");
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
        add_program(*command, options);
    }
}

void add_edit(CLI::App& app, Options& options) {
    CLI::App& edit =
        *add(Verb::edit, app, "edit", "Change a value in your editor", options).group("Values");
    edit.footer(
        "Uses $VISUAL, $EDITOR or vi, and keeps the expiry and the lease. Saves only if\n"
        "nobody else has changed the value meanwhile.\n\n" +
        std::string(exit_statuses));
    add_name(edit, options);
}

}  // namespace

void add_commands(CLI::App& app, Options& options) {
    add_reads(app, options);
    add_writes(app, options);
    add_locks(app, options);
    add_edit(app, options);
    add_history_commands(app, options);
    add_file_commands(app, options);
    add_cluster_commands(app, options);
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
