// Makes a Connection of flags, variables and contexts. For the main thread, before others start.
#pragma once

#include <optional>
#include <string>

#include "server/client/session/connection.h"
#include "server/settings/environment.h"
namespace cairn::client {

// These options take a value, and choose the cluster, the store or the credentials.
inline constexpr const char* connection_options[] = {
    "--context",    "--endpoint",        "--ca",   "--client-cert", "--client-key",
    "--token-file", "--github-audience", "--user", "--store"};

void add_connection_flags(CLI::App& command, Connection& connection, bool chooses_store);

// Completes the flags, from the parent `cairn`, from a context or from variables, so that
// credentials never mix. Returns a warning, if there is one. Throws CLI::ValidationError.
std::optional<std::string> resolve_connection(CLI::App& command,
                                              const server::Environment& environment,
                                              Connection& connection, bool writes = false);

// The connection of a second cluster, which no flag or variable changes. It chooses no store.
// Throws CLI::ValidationError.
Connection connection_of_context(const std::string& name, const server::Environment& environment);

}  // namespace cairn::client
