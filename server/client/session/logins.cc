#include "server/client/session/logins.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include <sys/stat.h>

#include "fsm/stores/catalog.h"
#include "server/base/atomic_file.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/encoding.h"
#include "server/client/session/contexts.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

std::string login_path(const std::string& folder, const server::Endpoint& endpoint,
                       const std::string& store, const std::string& certificate) {
    std::error_code none;  // without a certificate, the path is empty
    const std::string key =
        endpoint.url() + ' ' + (store.empty() ? std::string(fsm::default_store_name) : store) +
        ' ' + std::filesystem::absolute(certificate, none).lexically_normal().string();
    return folder + '/' + to_base64url(server::token_hash(key)) + ".token";
}

bool has_login_token(const std::string& path, const std::string& token) {
    const server::Expected<std::string> found = server::read_token_file(path);
    return found && *found == token;
}

}  // namespace

std::string logins_folder(const server::Environment& environment) {
    const std::filesystem::path contexts = contexts_path(environment);
    return contexts.empty() ? "" : (contexts.parent_path() / "logins").string();
}

std::string find_login(const std::string& folder, const Connection& connection) {
    if (folder.empty()) {
        return {};
    }
    for (const std::string& store : {connection.store, std::string()}) {
        const auto path_of = [&](const server::Endpoint& endpoint) {
            return login_path(folder, endpoint, store, connection.certificate);
        };
        const std::string first = path_of(connection.endpoints.front());
        std::error_code unreachable;  // a service may run with the HOME of another user
        if (!std::filesystem::exists(first, unreachable)) {
            continue;
        }
        // The command reports a file that it can't use.
        const server::Expected<std::string> token = server::read_token_file(first);
        if (!token || std::ranges::all_of(connection.endpoints, [&](const server::Endpoint& each) {
                return has_login_token(path_of(each), *token);
            })) {
            return first;
        }
    }
    return {};
}

void save_login(const std::string& folder, const Connection& connection, const std::string& token) {
    std::error_code error;
    std::filesystem::create_directories(std::filesystem::path(folder).parent_path(), error);
    if (error) {
        throw Failure(server::printable(folder) + ": " + error.message());
    }
    if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) {
        throw Failure(system_error(folder));
    }
    for (const server::Endpoint& endpoint : connection.endpoints) {
        const std::string path =
            login_path(folder, endpoint, connection.store, connection.certificate);
        server::AtomicFile file(path, path + ".new");
        if (!file.open() || !write_whole(file.descriptor(), token + '\n') || !file.publish()) {
            throw Failure(system_error(file.temporary_path()));
        }
    }
}

void remove_login(const std::string& folder, const std::string& token) {
    try {
        for (const auto& entry : std::filesystem::directory_iterator(folder)) {
            if (has_login_token(entry.path(), token)) {
                std::filesystem::remove(entry.path());
            }
        }
    } catch (const std::filesystem::filesystem_error& error) {
        throw Failure(server::printable(error.path1().string()) + ": " + error.code().message());
    }
}

}  // namespace cairn::client
