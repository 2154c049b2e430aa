// Named connections in $XDG_CONFIG_HOME/cairn/contexts.toml. For the main thread; blocks. Errors
// are one printable line.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "server/base/parse_result.h"
#include "server/settings/environment.h"
namespace cairn::client {

// Paths are as the file has them. An empty member isn't set.
struct SavedContext {
    std::vector<std::string> endpoints;
    std::string ca;
    std::string certificate;
    std::string key;
    std::string token_file;
    std::string store;
    // These come only from a parent command, and are never saved.
    std::string user = {};
    std::string github_audience = {};
};

struct Contexts {
    std::map<std::string, SavedContext> by_name;
    std::string current;  // chosen with `cairn context use`; empty: none

    std::string unknown_text(const std::string& name) const;
};

// Returns an empty string if the environment names no home.
std::string contexts_path(const server::Environment& environment);

// Paths that begin with ~/ are in the home, and relative ones in the folder of the contexts' file.
SavedContext with_absolute_paths(SavedContext context, const server::Environment& environment);

// A file that doesn't exist has no contexts.
server::Expected<Contexts> read_contexts(const std::string& path);

// Replaces the file atomically, unless `change` throws. Other writers wait meanwhile. Throws
// Failure.
void change_contexts(const std::string& path, const std::function<void(Contexts&)>& change);

}  // namespace cairn::client
