#include "server/client/session/inherited.h"

#include <cstdlib>
#include <filesystem>

#include "server/base/token_text.h"
#include "server/client/api/json.h"

namespace cairn::client {
namespace {

constexpr const char* weighed_variables[] = {
    "CAIRN_CONTEXT",     "CAIRN_ENDPOINT",   "CAIRN_CA",
    "CAIRN_CLIENT_CERT", "CAIRN_CLIENT_KEY", "CAIRN_STORE",
    "CAIRN_TOKEN",       "CAIRN_TOKEN_FILE", "CAIRN_GITHUB_AUDIENCE"};

std::string digest_of_variable(const server::Environment& environment, const char* name) {
    return server::token_hash(server::variable_text(environment, name)).substr(0, 8);
}

// The child may change its directory. It can't read a pipe again, so it gets no such path.
std::string lasting_path(const std::string& path) {
    std::error_code unusable;
    return !path.starts_with("/dev/std") && !path.starts_with("/dev/fd/") &&
                   std::filesystem::is_regular_file(path, unusable)
               ? std::filesystem::absolute(path, unusable).string()
               : "";
}

}  // namespace

void pass_on_connection(const Connection& connection) {
    // A child can then choose the overridden context again.
    if (server::variable_text(server::process_environment(), "CAIRN_CONTEXT") !=
        connection.context) {
        ::unsetenv("CAIRN_CONTEXT");
    }
    if (connection.user.empty()) {
        ::unsetenv(parent_token_variable);
    }
    Json json = with_bytes("context", connection.context);
    for (const server::Endpoint& endpoint : connection.endpoints) {
        const bool is_plain = !endpoint.tls && connection.ambiguous_endpoint.empty();
        json["endpoints"].push_back(is_plain ? "http://" + endpoint.address.text()
                                             : endpoint.text());
    }
    json["ignored"] = connection.ignored_variable;
    json["store"] = connection.store;
    json["user"] = connection.user;
    set_bytes(json, "ca", lasting_path(connection.ca));
    set_bytes(json, "certificate", lasting_path(connection.certificate));
    set_bytes(json, "key", lasting_path(connection.key));
    set_bytes(json, "github_audience", connection.github_audience);
    // The child finds a sign-in itself, and thus knows which endpoints may get it.
    set_bytes(json, "token_file", connection.is_login ? "" : lasting_path(connection.token_file));
    const bool uses_token_variable = !connection.token.empty() && connection.user.empty() &&
                                     connection.github_audience.empty() &&
                                     lasting_path(connection.token_file).empty();
    const server::Environment environment = server::process_environment();
    for (const std::string name : weighed_variables) {
        if (environment.contains(name) && (name != "CAIRN_TOKEN" || !uses_token_variable)) {
            set_bytes(json, name, digest_of_variable(environment, name.c_str()));
        }
    }
    ::setenv(parent_variable, json.dump().c_str(), 1);
}

void pass_on_user_token(const std::string& token) {
    ::setenv(parent_token_variable, token.c_str(), 1);
}

std::optional<ParentConnection> find_parent(const server::Environment& environment) {
    const Json json = parse_json(server::variable_text(environment, parent_variable));
    ParentConnection parent{name_of(json, "context"),
                            string_of(json, "ignored"),
                            {.endpoints = {},
                             .ca = name_of(json, "ca"),
                             .certificate = name_of(json, "certificate"),
                             .key = name_of(json, "key"),
                             .token_file = name_of(json, "token_file"),
                             .store = string_of(json, "store"),
                             .user = string_of(json, "user"),
                             .github_audience = name_of(json, "github_audience")},
                            environment};
    for (const Json& endpoint : member_of(json, "endpoints")) {
        if (endpoint.is_string() && server::parse_endpoint(endpoint.get<std::string>())) {
            parent.settings.endpoints.push_back(endpoint);
        }
    }
    if (parent.settings.endpoints.empty()) {
        return std::nullopt;
    }
    for (const char* const name : weighed_variables) {
        if (bytes_of(json, name) == digest_of_variable(environment, name)) {
            parent.variables.erase(name);
        }
    }
    return parent;
}

}  // namespace cairn::client
