#include "tests/scripts/runner/sandbox.h"

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <system_error>

#include <sys/stat.h>
#include <unistd.h>

#include "server/client/terminal/output.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

namespace fs = std::filesystem;

EnvironmentVariables current_environment() {
    EnvironmentVariables variables;
    for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
        const std::string text = *entry;
        if (const std::size_t equals = text.find('='); equals != std::string::npos && equals > 0) {
            variables[text.substr(0, equals)] = text.substr(equals + 1);
        }
    }
    return variables;
}

void replace_environment(const EnvironmentVariables& variables) {
    for (const auto& [name, value] : current_environment()) {
        check_call(::unsetenv(name.c_str()) == 0, "unsetenv " + name);
    }
    for (const auto& [name, value] : variables) {
        check_call(::setenv(name.c_str(), value.c_str(), 1) == 0, "setenv " + name);
    }
    ::tzset();
}

// A script may have taken away the rights that the removal needs.
void remove_with_force(const fs::path& path) {
    if (fs::is_directory(fs::symlink_status(path))) {
        fs::permissions(path, fs::perms::owner_all);
        for (const fs::directory_entry& entry : fs::directory_iterator(path)) {
            remove_with_force(entry.path());
        }
    }
    fs::remove(path);
}

}  // namespace

ScopedEnvironment::ScopedEnvironment(const EnvironmentVariables& variables)
    : earlier_(current_environment()) {
    replace_environment(variables);
}

ScopedEnvironment::~ScopedEnvironment() {
    replace_environment(earlier_);
}

Sandbox::Sandbox()
    : earlier_directory_(fs::current_path()),
      root_(fs::canonical(fs::temp_directory_path()) / "cairn-script-XXXXXX") {
    check_call(::mkdtemp(root_.data()) != nullptr, root_);
    environment_ = {{"PATH", current_environment()["PATH"]},
                    {"HOME", root_ + "/home"},
                    {"TMPDIR", root_ + "/tmp"},
                    {"TZ", "UTC0"},
                    {"GIT_CONFIG_NOSYSTEM", "1"},
                    {"GIT_CEILING_DIRECTORIES", root_}};
    earlier_umask_ = ::umask(022);
    for (const char* const name : {"/work", "/home", "/tmp"}) {
        fs::create_directory(root_ + name);
    }
    fs::current_path(root_ + "/work");
}

Sandbox::~Sandbox() {
    ::umask(earlier_umask_);
    try {
        fs::current_path(earlier_directory_);
        remove_with_force(root_);
    } catch (const fs::filesystem_error& error) {
        std::fprintf(stderr, "can't remove %s: %s\n", root_.c_str(), error.what());
    }
}

fs::path Sandbox::path_of(const std::string& path) const {
    fs::path whole = fs::path(root_) / "work" / path;
    if (!fs::weakly_canonical(whole).string().starts_with(root_ + "/")) {
        throw ScriptError(path + " is outside the script's directory");
    }
    return whole;
}

std::string read_bytes(const fs::path& path) {
    server::Expected<std::string> bytes = client::read_file(path, SIZE_MAX / 2);
    if (!bytes) {
        throw ScriptError(bytes.error().text);
    }
    return *std::move(bytes);
}

void write_bytes(const fs::path& path, std::string_view bytes) {
    fs::create_directories(path.parent_path());
    if (const std::string error = client::write_file(path, bytes, true); !error.empty()) {
        throw ScriptError(error);
    }
}

}  // namespace cairn::scripts
