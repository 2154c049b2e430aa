#include "server/client/commands/connection_flags.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <span>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/base/token_text.h"
#include "server/client/commands/flags.h"
#include "server/client/session/contexts.h"
#include "server/client/session/inherited.h"
#include "server/client/session/logins.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

constexpr const char* token_variables[] = {"CAIRN_TOKEN", "CAIRN_TOKEN_FILE",
                                           "CAIRN_GITHUB_AUDIENCE"};

bool has_all_endpoints(const SavedContext& context,
                       const std::vector<server::Endpoint>& endpoints) {
    return std::ranges::all_of(endpoints, [&](const server::Endpoint& endpoint) {
        return std::ranges::any_of(context.endpoints, [&](const std::string& text) {
            return *server::parse_endpoint(text) == endpoint;
        });
    });
}

// Sets or clears connection.context, which has the name from the flag or variable so far.
std::optional<SavedContext> choose_context(const CLI::App& command,
                                           const server::Environment& environment,
                                           Connection& connection) {
    std::string& name = connection.context;
    const bool has_endpoint_flag = command.count("--endpoint") > 0;
    if (name.empty() &&
        (has_endpoint_flag || !server::variable_text(environment, "CAIRN_ENDPOINT").empty())) {
        return std::nullopt;
    }
    const server::Expected<Contexts> contexts = read_contexts(contexts_path(environment));
    if (!contexts) {
        throw CLI::ValidationError(contexts.error().text);
    }
    name = name.empty() ? contexts->current : name;
    if (name.empty()) {
        return std::nullopt;
    }
    const auto found = contexts->by_name.find(name);
    if (found == contexts->by_name.end()) {
        throw CLI::ValidationError(contexts->unknown_text(name));
    }
    if (!has_endpoint_flag || has_all_endpoints(found->second, connection.endpoints)) {
        return with_absolute_paths(found->second, environment);
    }
    if (command.count("--context") > 0) {
        throw CLI::ValidationError("--endpoint", "is not an endpoint of the context " +
                                                     server::in_quotes(name) +
                                                     "; give only one of the two options");
    }
    name.clear();  // a flag overrides a variable
    return std::nullopt;
}

// Variables count too, because they may have been set for this one command.
std::string connection_words(const CLI::App& command, const std::string& context) {
    std::string words = context.empty() ? "" : " --context " + server::shell_word(context);
    for (const char* name : std::span(connection_options).subspan(1)) {
        const CLI::Option* const option = command.get_option_no_throw(name);
        if (option != nullptr && option->count() > 0) {
            const std::string text = CLI::detail::join(option->results(), ",");
            const bool has_password = std::string_view(name) == "--user";
            words += fmt::format(
                " {} {}", name,
                server::shell_word(has_password ? text.substr(0, text.find(':')) : text));
        }
    }
    return words;
}

// The token has no option: everybody on the machine can read the command lines of others.
void apply_variables(CLI::App& command, server::Environment environment, Connection& connection) {
    // An option for one kind of token overrides the variables for the others.
    std::vector<std::string> given;
    for (const char* const name : token_variables) {
        if (connection.has_token() && name != std::string_view("CAIRN_TOKEN")) {
            environment.erase(name);
        } else if (!server::variable_text(environment, name).empty()) {
            given.emplace_back(name);
        }
    }
    if (given.size() > 1) {
        throw CLI::ValidationError("set only one of " + CLI::detail::join(given, " and "));
    }
    server::read_variables(command, environment);
    connection.context.clear();
    if (const std::string token = server::variable_text(environment, "CAIRN_TOKEN");
        !token.empty()) {
        connection.token = server::parse_or_throw("CAIRN_TOKEN", server::parse_token_or_jwt, token);
    }
}

// Sets the options that are still missing. A node prefers a token to a certificate, so a token from
// `settings` would overrule the flags for other credentials.
void fill_options(const SavedContext& settings, CLI::App& command, const Connection& connection) {
    const auto fill = [&command](const char* option, const std::string& text) {
        if (CLI::Option* const found = command.get_option_no_throw(option);
            found != nullptr && !text.empty()) {
            server::set_option(*found, {text}, option);
        }
    };
    fill("--endpoint", CLI::detail::join(settings.endpoints, ","));
    fill("--ca", settings.ca);
    fill("--store", settings.store);
    fill("--token-file", connection.has_credentials() ? "" : settings.token_file);
    fill("--user", connection.has_credentials() ? "" : settings.user);
    fill("--github-audience", connection.has_credentials() ? "" : settings.github_audience);
    if (connection.certificate.empty() && connection.key.empty()) {
        fill("--client-cert", settings.certificate);
        fill("--client-key", settings.key);
    }
}

// A printed command has these settings as options.
void borrow_settings(const std::string& name, const SavedContext& settings, CLI::App& command,
                     Connection& connection) {
    fill_options(settings, command, connection);
    connection.words = connection_words(command, "");
    connection.context = name;
}

// A command that the dashboard has printed names a node and a store, but has no credentials.
void borrow_current_credentials(CLI::App& command, const server::Environment& environment,
                                Connection& connection) {
    // The command has named no context, so a faulty file must not stop it.
    const server::Expected<Contexts> contexts = read_contexts(contexts_path(environment));
    if (!contexts || !contexts->by_name.contains(contexts->current)) {
        return;
    }
    SavedContext current =
        with_absolute_paths(contexts->by_name.at(contexts->current), environment);
    current.store.clear();
    if (has_all_endpoints(current, connection.endpoints) &&
        !(current.ca + current.token_file + current.certificate).empty()) {
        borrow_settings(contexts->current, current, command, connection);
    }
}

bool names_other_cluster(const CLI::App& command, const ParentConnection& parent,
                         const Connection& connection) {
    return command.count("--context") > 0 ||
           !server::variable_text(parent.variables, "CAIRN_CONTEXT").empty() ||
           !server::variable_text(parent.variables, "CAIRN_ENDPOINT").empty() ||
           (command.count("--endpoint") > 0 &&
            !has_all_endpoints(parent.settings, connection.endpoints));
}

// Returns the name of a variable with other credentials than the context's, or an empty string.
std::string ignored_credentials(const server::Environment& environment,
                                const Connection& connection) {
    if (const std::string text = server::variable_text(environment, "CAIRN_TOKEN"); !text.empty()) {
        const server::Expected<std::string> token = server::parse_token_or_jwt(text);
        const server::Expected<std::string> own =
            server::read_token_or_jwt_file(connection.token_file);
        return token && own && *token == *own ? "" : "CAIRN_TOKEN";
    }
    if (!server::variable_text(environment, "CAIRN_GITHUB_AUDIENCE").empty()) {
        return "CAIRN_GITHUB_AUDIENCE";
    }
    const auto differs = [&environment](const char* variable, const std::string& own) {
        const std::string path = server::variable_text(environment, variable);
        std::error_code missing;  // a missing file counts as a different one
        return !path.empty() && !std::filesystem::equivalent(path, own, missing);
    };
    return differs("CAIRN_TOKEN_FILE", connection.token_file)     ? "CAIRN_TOKEN_FILE"
           : differs("CAIRN_CLIENT_CERT", connection.certificate) ? "CAIRN_CLIENT_CERT"
                                                                  : "";
}

// Returns a warning, if there is one. Other credentials may belong to another store, so a write
// must not pass over them.
std::optional<std::string> check_ignored_variable(const Connection& connection, bool writes) {
    if (connection.ignored_variable.empty()) {
        return std::nullopt;
    }
    const std::string variable = server::printable(connection.ignored_variable);
    const std::string name = server::printable(connection.context);
    if (writes) {
        throw CLI::ValidationError(
            fmt::format("{0} has other credentials than the context {1}; pass --context {1} to use "
                        "the context, or pass your credentials as an option",
                        variable, name));
    }
    return fmt::format(
        "ignoring {}, because the context {} is in use; for another token, use --token-file",
        variable, name);
}

std::optional<std::string> resolve_settings(CLI::App& command,
                                            const server::Environment& environment,
                                            Connection& connection, bool writes) {
    if (const std::optional<ParentConnection> parent = find_parent(environment);
        parent && !names_other_cluster(command, *parent, connection)) {
        apply_variables(command, parent->variables, connection);
        connection.ignored_variable = connection.has_credentials() ? "" : parent->ignored_variable;
        if (!connection.has_credentials()) {
            connection.user_token = server::variable_text(environment, parent_token_variable);
        }
        borrow_settings(parent->context_name, parent->settings, command, connection);
        return check_ignored_variable(connection, writes);
    }
    if (connection.context.empty()) {
        connection.context = server::variable_text(environment, "CAIRN_CONTEXT");
    }
    const bool has_endpoint_flag = command.count("--endpoint") > 0;
    const std::optional<SavedContext> context = choose_context(command, environment, connection);
    if (!context) {
        apply_variables(command, environment, connection);
        connection.words = connection_words(command, "");
        if (has_endpoint_flag && !connection.has_credentials()) {
            borrow_current_credentials(command, environment, connection);
        }
        return std::nullopt;
    }
    if (command.count("--context") == 0) {
        server::read_variables(
            command, {{"CAIRN_STORE", server::variable_text(environment, "CAIRN_STORE")}});
    }
    connection.words = connection_words(command, connection.context);
    const bool flags_choose_credentials =
        command.count("--context") > 0 || connection.has_credentials();
    fill_options(*context, command, connection);
    if (!server::variable_text(environment, "CAIRN_STORE").empty() && connection.store.empty() &&
        command.get_option_no_throw("--store") != nullptr) {
        return "ignoring CAIRN_STORE, because a context is named; use --store";
    }
    if (!flags_choose_credentials) {
        connection.ignored_variable = ignored_credentials(environment, connection);
    }
    return check_ignored_variable(connection, writes);
}

}  // namespace

void add_connection_flags(CLI::App& command, Connection& connection, bool chooses_store) {
    add_option(command, "--context", "CONTEXT", connection.context, parse_context_name,
               "Saved nodes and credentials to use; see cairn context\n[CAIRN_CONTEXT]");
    server::add_list(
        command, "--endpoint", "HOST:PORT", connection.endpoints,
        [&connection](const std::string& text) { return connection.parse_endpoint(text); },
        "Node to use. Repeat the option or separate nodes with commas: if\n"
        "one can't respond, the next is tried. Write https:// before a node\n"
        "that uses TLS\n"
        "[CAIRN_ENDPOINT, default 127.0.0.1:8080]");
    add_option(command, "--ca", "FILE", connection.ca, parse_credentials_path,
               "PEM file with the CAs to trust for https:// nodes\n"
               "[CAIRN_CA, default those of this machine]");
    add_option(command, "--client-cert", "FILE", connection.certificate, parse_credentials_path,
               "PEM file with a client certificate for https:// nodes\n[CAIRN_CLIENT_CERT]");
    add_option(command, "--client-key", "FILE", connection.key, parse_credentials_path,
               "PEM file with the key of --client-cert\n[CAIRN_CLIENT_KEY, default the same file]");
    add_option(command, "--token-file", "FILE", connection.token_file, parse_credentials_path,
               "File with the access token or a JWT, read again when it changes.\n"
               "The environment variable CAIRN_TOKEN can contain the token itself\n"
               "[CAIRN_TOKEN_FILE]");
    const auto parse_audience = [](const std::string& text) {
        return checked_text(text, !text.empty(), "an audience");
    };
    add_option(command, "--github-audience", "AUDIENCE", connection.github_audience, parse_audience,
               "In GitHub Actions: use the job's JWT for this audience as the token\n"
               "[CAIRN_GITHUB_AUDIENCE]");
    const auto parse_user =
        [&connection](const std::string& text) -> server::Expected<std::string> {
        const std::size_t colon = text.find(':');
        if (colon == 0 || text.empty() || !fsm::is_valid_utf8(text)) {
            return server::parse_error("must be NAME or NAME:PASSWORD, in UTF-8");
        }
        connection.password = colon == std::string::npos ? "" : text.substr(colon + 1);
        return server::Expected<std::string>(text.substr(0, colon));
    };
    add_option(command, "--user", "NAME", connection.user, parse_user,
               "Sign in as this user instead. The password comes from the variable\n"
               "CAIRN_PASSWORD, or the terminal. NAME:PASSWORD also works, but\n"
               "everybody on the machine can read it while the command starts");
    if (chooses_store) {
        add_option(command, "--store", "STORE-NAME", connection.store, parse_store_name,
                   "Store to use\n[CAIRN_STORE, default that of the token, or the default store]");
    }
}

std::optional<std::string> resolve_connection(CLI::App& command,
                                              const server::Environment& environment,
                                              Connection& connection, bool writes) {
    std::optional<std::string> warning = resolve_settings(command, environment, connection, writes);
    if (!connection.has_token()) {
        connection.token_file = find_login(logins_folder(environment), connection);
        connection.is_login = !connection.token_file.empty();
    }
    return warning;
}

Connection connection_of_context(const std::string& name, const server::Environment& environment) {
    Connection connection;
    CLI::App command;
    add_connection_flags(command, connection, false);
    command.parse(std::vector<std::string>{"--context=" + name});
    resolve_connection(command, environment, connection);
    return connection;
}

}  // namespace cairn::client
