// The temporary directory and the environment of one script.
//
// For the main thread, while no other thread runs. The functions throw ScriptError or
// std::filesystem::filesystem_error.
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <string_view>

#include <sys/types.h>

namespace cairn::scripts {

using EnvironmentVariables = std::map<std::string, std::string>;

// Replaces the whole environment of the process while it exists.
class ScopedEnvironment {
 public:
    explicit ScopedEnvironment(const EnvironmentVariables& variables);
    ~ScopedEnvironment();
    ScopedEnvironment(const ScopedEnvironment&) = delete;
    ScopedEnvironment& operator=(const ScopedEnvironment&) = delete;

 private:
    EnvironmentVariables earlier_;
};

// While it exists, a new directory is the current one, and the umask is 022.
class Sandbox {
 public:
    Sandbox();
    ~Sandbox();
    Sandbox(const Sandbox&) = delete;
    Sandbox& operator=(const Sandbox&) = delete;

    // It has the current directory "work", and "home" and "tmp" for the environment.
    const std::string& root() const { return root_; }
    // The sandbox inherits only PATH from the user's environment.
    const EnvironmentVariables& environment() const { return environment_; }
    // Returns the absolute path. Throws if it, or a link on its way, leads out of root().
    std::filesystem::path path_of(const std::string& path) const;

 private:
    std::filesystem::path earlier_directory_;
    std::string root_;
    EnvironmentVariables environment_;
    mode_t earlier_umask_ = 0;
};

std::string read_bytes(const std::filesystem::path& path);
// Creates the missing directories.
void write_bytes(const std::filesystem::path& path, std::string_view bytes);

}  // namespace cairn::scripts
