#include "server/client/files/git_ignored.h"

#include <array>
#include <filesystem>
#include <map>
#include <optional>
#include <system_error>

#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/client/descriptor.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/output.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

std::optional<fs::path> work_tree_of(fs::path folder) {
    for (std::error_code error; !fs::exists(folder / ".git", error);
         folder = folder.parent_path()) {
        if (folder == folder.root_path()) {
            return std::nullopt;
        }
    }
    return folder;
}

// Only git knows which files are tracked, and the user's global patterns. In `input` and in the
// result, each path ends with a NUL byte. None: git has failed.
std::optional<std::string> run_check_ignore(const fs::path& work_tree, const std::string& input) {
    const Descriptor in(::memfd_create("paths", MFD_CLOEXEC));
    const Descriptor out(::memfd_create("ignored", MFD_CLOEXEC));
    if (!out.is_open() || !write_whole(in.get(), input) || ::lseek(in.get(), 0, SEEK_SET) != 0) {
        return std::nullopt;
    }
    // A repository's configuration could name any program as its file system monitor.
    auto words = std::to_array<std::string>({"git", "-C", work_tree.native(), "-c",
                                             "core.fsmonitor=", "check-ignore", "-z", "--stdin"});
    std::vector<char*> arguments(words.size() + 1);
    for (std::size_t i = 0; i < words.size(); ++i) {
        arguments[i] = words[i].data();
    }
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    ::posix_spawn_file_actions_adddup2(&actions, in.get(), STDIN_FILENO);
    ::posix_spawn_file_actions_adddup2(&actions, out.get(), STDOUT_FILENO);
    ::posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    pid_t pid = 0;
    const int error = ::posix_spawnp(&pid, "git", &actions, nullptr, arguments.data(), environ);
    ::posix_spawn_file_actions_destroy(&actions);
    int status = 0;
    // Status 1 means that nothing is ignored.
    if (error != 0 || ::waitpid(pid, &status, 0) != pid || !WIFEXITED(status) ||
        WEXITSTATUS(status) > 1) {
        return std::nullopt;
    }
    std::string output(input.size(), '\0');
    const ssize_t size = ::pread(out.get(), output.data(), output.size(), 0);
    return size < 0 ? std::nullopt
                    : std::optional(output.substr(0, static_cast<std::size_t>(size)));
}

}  // namespace

std::set<std::string> ignored_by_git(const std::string& directory,
                                     const std::vector<std::string>& paths) {
    std::error_code error;
    const fs::path root = fs::canonical(directory, error);
    const std::optional<fs::path> work_tree = error ? std::nullopt : work_tree_of(root);
    const fs::path top = work_tree.value_or(root);
    // git takes no path that leads through a link. "./" keeps a colon from being pathspec magic.
    std::multimap<std::string, std::string> asked;
    for (const std::string& rest : paths) {
        const fs::path path = root / rest;
        const fs::path entry = fs::weakly_canonical(path.parent_path(), error) / path.filename();
        for (const fs::path& real : std::set{entry, fs::weakly_canonical(path, error)}) {
            const fs::path inside = real.lexically_relative(top);
            if (!inside.empty() && *inside.begin() != "..") {
                asked.emplace("./" + inside.native(), rest);
            }
        }
    }
    std::string input;
    for (const auto& [path, rest] : asked) {
        input += path + '\0';
    }
    std::set<std::string> ignored;
    if (const auto output = work_tree ? run_check_ignore(top, input) : std::nullopt) {
        for (std::size_t at = 0; at < output->size();) {
            const std::string path = output->substr(at, output->find('\0', at) - at);
            for (auto [each, end] = asked.equal_range(path); each != end; ++each) {
                ignored.insert(each->second);
            }
            at += path.size() + 1;
        }
        return ignored;
    }
    Faults unreadable;  // git also goes on without such a file
    IgnoreRules rules(top, ".gitignore", {}, unreadable);
    for (const auto& [path, rest] : asked) {
        if (rules.excludes(path.substr(2), false)) {
            ignored.insert(rest);
        }
    }
    return ignored;
}

std::string listed_paths(const std::set<std::string>& paths) {
    constexpr std::size_t shown_paths_max = 10;
    std::string text;
    auto path = paths.begin();
    for (std::size_t i = 0; i < shown_paths_max && path != paths.end(); ++i, ++path) {
        text += (i == 0 ? "" : ", ") + server::in_quotes(*path);
    }
    return path == paths.end()
               ? text
               : text + " and " + std::to_string(paths.size() - shown_paths_max) + " more";
}

}  // namespace cairn::client
