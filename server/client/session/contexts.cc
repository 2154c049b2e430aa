#include "server/client/session/contexts.h"

#include <cerrno>
#include <filesystem>
#include <sstream>
#include <string_view>
#include <utility>

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/file.h>
#include <unistd.h>

#include "fsm/stores/catalog.h"
#include "raft/base/descriptor.h"
#include "server/base/atomic_file.h"
#include "server/base/endpoint.h"
#include "server/base/printable.h"
#include "server/base/toml.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

constexpr std::pair<std::string_view, std::string SavedContext::*> context_settings[] = {
    {"ca", &SavedContext::ca},
    {"client-cert", &SavedContext::certificate},
    {"client-key", &SavedContext::key},
    {"token-file", &SavedContext::token_file},
    {"store", &SavedContext::store}};

server::Expected<> read_context_setting(std::string_view key, const toml::node& node,
                                        SavedContext& context) {
    if (key == "endpoints") {
        if (!node.is_array()) {
            return server::parse_error("must be a list of addresses");
        }
        for (const toml::node& element : *node.as_array()) {
            context.endpoints.emplace_back(element.value_or(""));
            if (const auto endpoint = server::parse_endpoint(context.endpoints.back()); !endpoint) {
                return endpoint.error();
            }
        }
        return {};
    }
    for (const auto& [name, member] : context_settings) {
        if (name != key) {
            continue;
        }
        const std::string& text = context.*member = node.value_or("");
        if (key == "store" && !fsm::is_store_name(text)) {
            return server::parse_error("must be the name of a store");
        }
        return text.empty() ? server::parse_error("must be a path") : server::Expected<>();
    }
    return server::parse_error("is not a setting of a context");
}

// An unknown key is an error, because a misspelled `store` would send writes to another one.
server::Expected<Contexts> contexts_of(const toml::table& file) {
    const auto error = [](const toml::key& key, const std::string& text) {
        return server::parse_error(fmt::format("line {}: {}: {}", key.source().begin.line,
                                               server::in_quotes(key.str()), text));
    };
    Contexts contexts;
    for (const auto& [key, node] : file) {
        if (key == "current" && node.is_string()) {
            contexts.current = node.value_or("");
            continue;
        }
        if (key != "contexts" || !node.is_table()) {
            return error(key, "the file can have only current = \"NAME\" and [contexts.NAME]");
        }
        for (const auto& [name, settings] : *node.as_table()) {
            if (!settings.is_table()) {
                return error(name, "must be a table");
            }
            SavedContext& context = contexts.by_name[std::string(name.str())];
            for (const auto& [setting, value] : *settings.as_table()) {
                if (const auto read = read_context_setting(setting.str(), value, context); !read) {
                    return error(setting, read.error().text);
                }
            }
            if (context.endpoints.empty()) {
                return error(name, "has no endpoints");
            }
        }
    }
    return contexts;
}

std::string toml_of(const Contexts& contexts) {
    toml::table all;
    for (const auto& [name, context] : contexts.by_name) {
        toml::array endpoints;
        endpoints.insert(endpoints.cend(), context.endpoints.begin(), context.endpoints.end());
        toml::table settings{{"endpoints", endpoints}};
        for (const auto& [key, member] : context_settings) {
            if (!(context.*member).empty()) {
                settings.insert(key, context.*member);
            }
        }
        all.insert(name, settings);
    }
    toml::table file{{"contexts", all}};
    if (!contexts.current.empty()) {
        file.insert("current", contexts.current);
    }
    std::ostringstream text;
    text << toml::toml_formatter(file, toml::format_flags::allow_unicode_strings) << '\n';
    return text.str();
}

}  // namespace

std::string Contexts::unknown_text(const std::string& name) const {
    return "there is no context " + server::in_quotes(name) +
           (by_name.empty() ? "; create it with cairn context add" : "; see cairn context list");
}

std::string contexts_path(const server::Environment& environment) {
    // The XDG specification says to ignore a relative path.
    if (const std::string base = server::variable_text(environment, "XDG_CONFIG_HOME");
        base.starts_with('/')) {
        return base + "/cairn/contexts.toml";
    }
    const std::string home = server::variable_text(environment, "HOME");
    return home.empty() ? "" : home + "/.config/cairn/contexts.toml";
}

SavedContext with_absolute_paths(SavedContext context, const server::Environment& environment) {
    const std::string home = server::variable_text(environment, "HOME");
    for (std::string* const path :
         {&context.ca, &context.certificate, &context.key, &context.token_file}) {
        if (path->starts_with("~/") && !home.empty()) {
            path->replace(0, 1, home);
        } else if (!path->empty()) {
            *path = std::filesystem::path(contexts_path(environment)).parent_path() / *path;
        }
    }
    return context;
}

server::Expected<Contexts> read_contexts(const std::string& path) {
    // A service may run with the HOME of another user, which it can't enter.
    if (::access(path.c_str(), F_OK) != 0 &&
        (errno == ENOENT || errno == ENOTDIR || errno == EACCES)) {
        return Contexts();
    }
    const server::Expected<std::string> text = read_file(path, std::size_t{16} << 20U);
    if (!text) {
        return text.error();
    }
    const toml::parse_result parsed = toml::parse(*text);
    if (!parsed) {
        return server::parse_error(server::printable(fmt::format("{}: line {}: {}", path,
                                                                 parsed.error().source().begin.line,
                                                                 parsed.error().description())));
    }
    server::Expected<Contexts> contexts = contexts_of(parsed.table());
    if (!contexts) {
        return server::parse_error(server::printable(path) + ": " + contexts.error().text);
    }
    return contexts;
}

void change_contexts(const std::string& path, const std::function<void(Contexts&)>& change) {
    if (path.empty()) {
        throw Failure("there is no folder for contexts; set HOME or XDG_CONFIG_HOME");
    }
    // The file may be a link into a repository of dotfiles, and must stay one.
    std::error_code error;
    const std::filesystem::path target = std::filesystem::weakly_canonical(path, error);
    if (!error) {
        std::filesystem::create_directories(target.parent_path(), error);
    }
    if (error) {
        throw Failure(server::printable(path) + ": " + error.message());
    }
    // NFS locks only files that are open for writing.
    const std::string lock_path = path + ".lock";
    const Descriptor lock(::open(lock_path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    if (!lock.is_open() || ::flock(lock.get(), LOCK_EX) != 0) {
        throw Failure(system_error(lock_path));
    }
    Contexts contexts = value_or_throw(read_contexts(path));
    change(contexts);
    server::AtomicFile file(target, target.string() + ".new");
    if (!file.open() || !write_whole(file.descriptor(), toml_of(contexts)) || !file.publish()) {
        throw Failure(system_error(file.temporary_path()));
    }
}

}  // namespace cairn::client
